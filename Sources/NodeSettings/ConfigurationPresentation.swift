import JSONRPC
import Terminal

/// The effective configuration, as `config show` prints it. Values come from `SettingKind.show`, which redacts secrets.
package struct ConfigurationPresentation {
  private let loaded: ConfigurationLoader.Loaded

  /// Creates a presentation of the settings in `loaded`.
  package init(_ loaded: ConfigurationLoader.Loaded) { self.loaded = loaded }

  /// A table with one row per setting: path, value and source.
  package var table: String {
    let node = [
      ["(node name)", JSON.string(loaded.configuration.nodeName.rawValue).text, ""],
      ["(data directory)", JSON.string(loaded.configuration.dataDirectory).text, ""],
    ]
    let rows = node + settings.map { ["\($0.path)", $0.shown.text, "\($0.source)"] }
    return Table(["SETTING", "VALUE", "SOURCE"], rows: rows).rendered
  }

  /// `{"node": …, "configuration": {…}, "sources": {"api.listen": "default", …}}`
  package var json: JSON {
    let configuration = loaded.configuration
    let file = configuration.file.map { JSON.string($0) } ?? .null
    return [
      "node": [
        "name": .string(configuration.nodeName.rawValue), "data_directory": .string(configuration.dataDirectory),
        "file": file,
      ],
      "configuration": Self.tree(settings.map { ($0.path.components[...], $0.shown) }),
      "sources": .object(JSONObject(members: settings.map { ("\($0.path)", JSON.string("\($0.source)")) })),
    ]
  }

  /// The effective settings, without those of the unused store.
  private var settings: [EffectiveSetting] {
    let unused = if case .sqlite = loaded.configuration.store { "postgres" } else { "sqlite" }
    return loaded.effective.filter { !$0.path.components.starts(with: [.key("store"), .key(unused)]) }
  }

  /// Nests the settings into one document. Settings with a common path prefix must be adjacent.
  private static func tree(_ settings: [(path: ArraySlice<SettingPath.Component>, value: JSON)]) -> JSON {
    guard let first = settings.first?.path.first else { return settings.first?.value ?? .null }
    var groups: [(SettingPath.Component, [(path: ArraySlice<SettingPath.Component>, value: JSON)])] = []
    for (path, value) in settings {
      guard let head = path.first else { continue }
      if groups.last?.0 != head { groups.append((head, [])) }
      groups[groups.count - 1].1.append((path.dropFirst(), value))
    }
    if case .index = first { return .array(groups.map { tree($0.1) }) }
    var object = JSONObject()
    for case (.key(let key), let members) in groups { object[key] = tree(members) }
    return .object(object)
  }
}

extension JSON {
  init(_ value: SettingNode.Value) {
    switch value {
    case .object(let members): self = .object(JSONObject(members: members.map { ($0.key, JSON($0.node.value)) }))
    case .list(let elements): self = .array(elements.map { JSON($0.value) })
    case .string(let string), .text(let string): self = .string(string)
    case .int(let int): self = .int(int)
    case .double(let double): self = .double(double)
    case .bool(let bool): self = .bool(bool)
    case .null: self = .null
    }
  }
}
