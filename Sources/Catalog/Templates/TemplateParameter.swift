import CPattern
import ExactText
import JSONRPC
import JobModel
import Terminal

/// A value that the caller of a template supplies. The jobs get it as the environment variable `name`.
package struct TemplateParameter: Sendable {
  package let name: String
  /// `nil` if the parameter is required.
  package let defaultValue: String?
  private let choices: [String]?
  private let pattern: String?

  private static let maximumPatternBytes = 512
  /// For all values of a run together, in the units of `hero_pattern_match`.
  static let maximumPatternWork = 1_000_000
  /// A shell replaces these when it starts.
  private static let shellVariables = ["_", "IFS", "OPTIND", "PPID", "PWD"]
  /// These decide which code runs. No such list is complete; this one catches the likely accidents.
  private static let loaderVariables = [
    "BASH_ENV", "HOME", "JAVA_TOOL_OPTIONS", "NODE_OPTIONS", "PATH", "PERL5OPT", "PYTHONHOME", "PYTHONPATH", "RUBYOPT",
    "SHELL",
  ]
  /// These decide it for some programs only. A stored template may keep them, with a warning.
  private static let doubtfulVariables = [
    "CLASSPATH", "ENV", "GCONV_PATH", "GEM_HOME", "GEM_PATH", "GIT_ASKPASS", "GIT_EXEC_PATH", "GIT_EXTERNAL_DIFF",
    "GIT_PROXY_COMMAND", "GIT_SSH", "GIT_SSH_COMMAND", "GOFLAGS", "JDK_JAVA_OPTIONS", "LUA_CPATH", "LUA_INIT",
    "LUA_PATH", "MAKEFILES", "MAKEFLAGS", "NODE_PATH", "PERL5LIB", "PERLLIB", "PHPRC", "PHP_INI_SCAN_DIR", "PS4",
    "PYTHONSTARTUP", "PYTHONUSERBASE", "RUBYLIB", "RUSTC_WRAPPER", "R_LIBS", "SSH_ASKPASS", "ZDOTDIR", "_JAVA_OPTIONS",
  ]

  var mayChooseCode: Bool {
    choices == nil && (Self.doubtfulVariables.containsExactly(name) || name.hasPrefix("GIT_CONFIG"))
  }

  var warning: String? { mayChooseCode ? "the parameter \(name) \(Self.codeRemark)" : nil }
  static let codeRemark = "may let callers choose which code runs; choose another name, or list the choices"

  init(_ name: String, _ declaration: Params) throws(JSONRPCError) {
    self.name = name
    defaultValue = try declaration.optionalString("default")
    choices = try declaration.list("choices", count: 1...Int.max, expected: "a list of one or more strings") {
      $0.stringValue
    }
    pattern = try declaration.optionalString("pattern")
  }

  /// Returns why a value is refused. It does not repeat the value, which may be confidential.
  /// - Parameter work: what is left of `maximumPatternWork`.
  func refusal(of value: String, work: inout Int) -> String? {
    if value.hasZeroByte { return "must not contain NUL" }
    // An empty default makes a parameter optional, whatever else it allows.
    if value.isEmpty, defaultValue?.isEmpty == true { return nil }
    if let choices, !choices.containsExactly(value) {
      return "must be one of \(choices.map { quoted($0) }.joined(separator: ", "))"
    }
    guard let pattern else { return nil }
    switch hero_pattern_match(pattern, value, value.utf8.count, &work) {
    case 1: return nil
    case 0: return "must match the pattern \(pattern)"
    default: return "takes too long to check against the pattern \(pattern); shorten the value or simplify the pattern"
    }
  }

  /// Applies the rules for new definitions.
  func validate(_ declaration: Params) throws(JSONRPCError) {
    if let reason = refusalOfName { throw .invalidField(declaration.path, reason) }
    try declaration.refuseOthers(than: ["description", "default", "choices", "pattern"])
    _ = try declaration.optionalString("description")
    if let reason = refusalOfPattern { throw .invalidField(declaration.field("pattern"), reason) }
    if let choices, choices.contains(where: { $0.hasZeroByte }) {
      throw .invalidField(declaration.field("choices"), "must not contain NUL")
    }
    var work = Self.maximumPatternWork
    if let defaultValue, let reason = refusal(of: defaultValue, work: &work) {
      throw .invalidField(declaration.field("default"), reason)
    }
  }

  private var refusalOfName: String? {
    guard (1...64).contains(name.utf8.count), name.first?.isNumber == false,
      name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") })
    else { return "must be a variable's name: 1 to 64 ASCII letters, digits or \"_\", not starting with a digit" }
    if name.hasPrefix("HERO_") { return "starts with HERO_, which is reserved for the node; choose another name" }
    if Self.shellVariables.contains(name) { return "would be overwritten by the shell; choose another name" }
    guard choices == nil, Self.loaderVariables.contains(name) || name.hasPrefix("LD_") else { return nil }
    return "would let callers choose which code runs; choose another name, or list the choices"
  }

  private var refusalOfPattern: String? {
    guard let pattern else { return nil }
    guard choices == nil else { return "cannot be combined with choices" }
    guard (1...Self.maximumPatternBytes).contains(pattern.utf8.count), !pattern.hasZeroByte else {
      return "must have 1 to \(Self.maximumPatternBytes) bytes without NUL"
    }
    let capacity = 256
    var reason = [CChar](repeating: 0, count: capacity)
    if hero_pattern_check(pattern, &reason, capacity) { return nil }
    let bytes: [UInt8] = reason.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }
    return "is not a valid regular expression: \(String(decoding: bytes, as: UTF8.self))"
  }
}
