import ExactText
import JSONRPC
import Shell

/// Finds `$NAME` and `${NAME}` in the fields of jobs that no shell expands.
struct LiteralVariables {
  private let names: Set<[UInt8]>

  private static let maximumWarnings = 20

  /// - Parameter names: the variables of a run, besides those that the node sets.
  init(_ names: [String]) { self.names = Set(names.map { Array($0.utf8) }) }

  func warnings(about graph: JobGraph) -> [String] {
    var found: [String] = []
    func search(_ job: JSONObject, at path: String) {
      for (key, value) in job.members where key != "payload" {
        if let remark = expression(in: value, isData: key == "env_vars" || key == "array") {
          found.append("\(path).\(key): \(remark)")
        }
        guard let name = reference(in: value, isVariable: key == "env_vars") else { continue }
        found.append("\(path).\(key): $\(name) is not expanded in this field; use it in the payload")
      }
    }
    if case .job(let fields) = graph { search(fields, at: "job") }
    if case .pipeline(let steps) = graph {
      for step in steps {
        var fields = step.fields
        if let items = step.items { fields["array"] = JSON(strings: items.map { $0.text }) }
        search(fields, at: "steps.\(step.name)")
      }
    }
    guard found.count > Self.maximumWarnings else { return found }
    return Array(found.prefix(Self.maximumWarnings)) + ["and \(found.count - Self.maximumWarnings) more of this kind"]
  }

  /// Searches only the values of one mapping.
  func warnings(aboutVariablesOf job: JSONObject, in field: String = "env_vars") -> [String] {
    let found = (job[field]?.objectValue?.members ?? []).compactMap { variable, value in
      expression(in: value, isData: true).map { "\(variable.shortened(toBytes: 64)): \($0)" }
        ?? reference(in: value, isVariable: true).map {
          "$\($0) is not expanded in the value of \(variable.shortened(toBytes: 64)); export the variable in the command"
        }
    }
    return Array(found.prefix(Self.maximumWarnings))
  }

  /// - Parameter isData: whether `$(…)` counts too.
  private func expression(in value: JSON, isData: Bool) -> String? {
    if let elements = value.arrayValue ?? value.objectValue?.members.map({ $0.value }) {
      return elements.lazy.compactMap { expression(in: $0, isData: isData) }.first
    }
    return value.stringValue.flatMap { ForeignExpression(in: $0, countsCommands: isData) }?.explanation
  }

  /// - Parameter isVariable: if so, any name counts that is written as in a shell, and is not part of a word or hash.
  private func reference(in value: JSON, isVariable: Bool) -> String? {
    for element in value.arrayValue ?? value.objectValue?.members.map({ $0.value }) ?? [] {
      if let name = reference(in: element, isVariable: isVariable) { return name }
    }
    let text = Array((value.stringValue ?? "").utf8)
    var rest = text[...]
    while let sign = rest.firstIndex(of: UInt8(ascii: "$")) {
      rest = rest[(sign + 1)...]
      let hasBrace = rest.first == UInt8(ascii: "{")
      if hasBrace { rest.removeFirst() }
      let name = Array(rest.prefix(65).prefix(while: \.isNameByte))
      let isSeparate = sign == 0 || " :;,=/@\"".utf8.contains(text[sign - 1])
      let isUsual = isVariable && (hasBrace || isSeparate) && Self.isUpperCaseName(name)
      if isUsual || names.contains(name) || name.starts(with: "HERO_".utf8) {
        return String(decoding: name, as: UTF8.self)
      }
    }
    return nil
  }

  private static func isUpperCaseName(_ name: [UInt8]) -> Bool {
    name.count > 1 && (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains(name[0])
      && !name.contains { (UInt8(ascii: "a")...UInt8(ascii: "z")).contains($0) }
  }
}
