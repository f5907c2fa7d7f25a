import Terminal

/// Where a setting is: `runners[0].concurrency`, `executors["my.tool"].command`.
struct SettingPath: Hashable, Sendable, CustomStringConvertible {
  enum Component: Hashable, Sendable {
    case key(String)
    case index(Int)
  }

  var components: [Component] = []

  static let root = SettingPath()

  static func + (path: SettingPath, key: String) -> SettingPath {
    SettingPath(components: path.components + [.key(key)])
  }

  static func + (path: SettingPath, index: Int) -> SettingPath {
    SettingPath(components: path.components + [.index(index)])
  }

  var description: String {
    var text = ""
    for component in components {
      switch component {
      case .index(let index): text += "[\(index)]"
      case .key(let key) where key.isEmpty || !Self.needsNoQuotes(key):
        text += "[\(quoted(key))]"
      case .key(let key): text += text.isEmpty ? key : ".\(key)"
      }
    }
    return text
  }

  private static func needsNoQuotes(_ key: String) -> Bool {
    // Bytes first: decoding the names of all settings and searching Unicode's tables would slow down each start.
    let letters = UInt8(ascii: "a")...UInt8(ascii: "z")
    return key.utf8.allSatisfy { letters.contains($0) || $0 == UInt8(ascii: "_") }
      || key.allSatisfy { $0.isLetter || $0.isNumber || $0 == "_" || $0 == "-" }
  }
}
