import JSONRPC
import NodeSettings
import Supervisor
import Terminal

/// The files of one `apply`, merged into the parameters of one call.
struct AppliedFiles {
  private(set) var fields = JSONObject()
  private var files: [DefinitionFile] = []
  /// The file and position of each entry, by its position in `fields`, such as `runners[3]`.
  private var origins: [String: String] = [:]

  private static let lists = DefinitionKind.all.map(\.list)

  init(_ paths: [String]) throws(CommandFailure) {
    for path in paths {
      var file = try DefinitionFile(path, keys: ["name"] + Self.lists)
      let full = path.hasPrefix("/") ? path : "\(DataDirectory.workingDirectory)/\(path)"
      let directory = String(full[..<(full.lastIndex(of: "/") ?? full.startIndex)])
      try file.resolveWebhooks(in: directory)
      try file.resolvePayloads(in: directory)
      try file.resolveTemplates()
      files.append(file)
    }
    let named = files.filter { $0.fields["name"] != nil }
    if let other = named.first(where: { $0.fields["name"] != named[0].fields["name"] }) {
      throw other.problem("name", "differs from that of \(named[0].name); use one name, or apply the files separately")
    }
    fields["name"] = named.first?.fields["name"]
    for kind in DefinitionKind.all {
      if kind.isSingle { try merge(single: kind.list) } else { try merge(kind.list) }
    }
  }

  private mutating func merge(single key: String) throws(CommandFailure) {
    let giving = files.filter { $0.fields[key] != nil }
    guard let first = giving.first else { return }
    if let other = giving.first(where: { $0.fields[key] != first.fields[key] }) {
      throw other.problem(key, "is defined differently in \(first.name)")
    }
    fields[key] = first.fields[key]
    origins[key] = "\(first.name): \(key)"
  }

  /// Files may repeat each other's entries, but not contradict them.
  private mutating func merge(_ list: String) throws(CommandFailure) {
    var merged: [JSON] = []
    var earlier: [JSON: (entry: JSON, file: String)] = [:]
    for file in files {
      guard let value = file.fields[list] else { continue }
      guard let entries = value.arrayValue, entries.allSatisfy({ $0.objectValue != nil }) else {
        throw file.problem(list, "expected a list of mappings, each with a name")
      }
      for (index, entry) in entries.enumerated() {
        if let name = entry["name"], let known = earlier[name] {
          if known.entry == entry { continue }
          throw file.problem("\(list)[\(index)]", "\(name.text) is defined differently in \(known.file)")
        }
        origins["\(list)[\(merged.count)]"] = "\(file.name): \(list)[\(index)]"
        merged.append(entry)
      }
      for entry in entries { if let name = entry["name"] { earlier[name] = (entry, file.name) } }
    }
    if !merged.isEmpty { fields[list] = .array(merged) }
  }

  /// Returns where a parameter stands in the files, such as `b.yaml: runners[0].queue`.
  func place(of field: String) -> String {
    let path = field.trimmingPrefix("params.")
    let entry = String(path.prefix { $0 != "." })
    guard let origin = origins[entry] else { return "\(files.map(\.name).joined(separator: ", ")): \(path)" }
    return "\(origin)\(path.dropFirst(entry.count))"
  }
}
