/// Which layer a setting comes from. A flag beats the environment, which beats the file, which beats the default.
package enum SettingSource: Hashable, Sendable, CustomStringConvertible {
  case builtIn
  case file(String)
  case environment(String)
  case flag(String)

  package var description: String {
    switch self {
    case .builtIn: "default"
    case .file(let path): path
    case .environment(let name): "environment variable \(name)"
    case .flag(let name): "flag \(name)"
    }
  }

  /// The layer's precedence; a higher rank wins.
  var rank: Int {
    switch self {
    case .builtIn: 0
    case .file: 1
    case .environment: 2
    case .flag: 3
    }
  }
}
