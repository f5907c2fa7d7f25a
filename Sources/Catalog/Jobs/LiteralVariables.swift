import ExactText
import JSONRPC

/// Finds `$NAME` and `${NAME}` in the fields of jobs that no shell expands.
package struct LiteralVariables {
  private let names: Set<[UInt8]>

  private static let maximumWarnings = 20

  /// - Parameter names: the variables of a run, besides those that the node sets.
  package init(_ names: [String]) { self.names = Set(names.map { Array($0.utf8) }) }

  package func warnings(about graph: JobGraph) -> [String] {
    var found: [String] = []
    func search(_ job: JSONObject, at path: String) {
      for (key, value) in job.members where key != "payload" {
        guard let name = reference(in: value) else { continue }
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

  private func reference(in value: JSON) -> String? {
    for element in value.arrayValue ?? value.objectValue?.members.map({ $0.value }) ?? [] {
      if let name = reference(in: element) { return name }
    }
    var rest = Array((value.stringValue ?? "").utf8)[...]
    while let sign = rest.firstIndex(of: UInt8(ascii: "$")) {
      rest = rest[(sign + 1)...]
      if rest.first == UInt8(ascii: "{") { rest.removeFirst() }
      let name = Array(rest.prefix(65).prefix(while: Self.isNameByte))
      if names.contains(name) || name.starts(with: "HERO_".utf8) { return String(decoding: name, as: UTF8.self) }
    }
    return nil
  }

  private static func isNameByte(_ byte: UInt8) -> Bool {
    switch Unicode.Scalar(byte) {
    case "A"..."Z", "a"..."z", "0"..."9", "_": true
    default: false
    }
  }
}
