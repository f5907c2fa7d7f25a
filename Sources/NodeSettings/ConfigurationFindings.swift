import JSONRPC

/// An error or warning about the configuration, with its location.
package struct ConfigurationProblem: Hashable, Sendable, CustomStringConvertible {
  /// The JSON path, e.g. `runners[0].concurrency`; empty for the file as a whole.
  package var path: String
  /// What is wrong, without the path or the source.
  package var message: String
  /// The layer that supplied the offending value.
  package var source: SettingSource

  package var description: String {
    let origin = source == .builtIn ? "" : " (\(source))"
    return path.isEmpty ? "\(message)\(origin)" : "\(path): \(message)\(origin)"
  }
}

/// All problems of a configuration, so that an operator can fix them in one pass.
package struct ConfigurationError: Error, Sendable {
  /// The errors that make the configuration unusable.
  package var problems: [ConfigurationProblem]
  /// Non-fatal problems found in the same pass.
  package var warnings: [ConfigurationProblem]

  /// Creates an error from the findings of one validation pass.
  package init(problems: [ConfigurationProblem], warnings: [ConfigurationProblem] = []) {
    self.problems = problems
    self.warnings = warnings
  }
}

/// A setting that the schema knows.
struct KnownSetting: Sendable {
  /// The path with `[]` for each list and `*` for each name that the user chooses: `executors.*.command`.
  var pattern: String
  /// The accepted values, e.g. "a number from 0 to 3600".
  var expected: String

  /// The environment variable that sets it, by one rule: `HERO_`, then the path in capitals with `_` between its
  /// parts. A setting inside a list or under a user-chosen name has none; the variable of the enclosing list or object
  /// takes the whole value as JSON.
  var environmentName: String? {
    guard !pattern.contains("*"), !pattern.contains("[") else { return nil }
    return "HERO_" + pattern.uppercased().map { $0 == "." ? "_" : String($0) }.joined()
  }
}

/// A setting's effective value and the layer that supplied it.
struct EffectiveSetting: Sendable {
  var path: SettingPath
  /// The value to display, with secrets redacted.
  var shown: JSON
  var source: SettingSource
}

/// Collects diagnostics and setting metadata while a configuration is read. All readers of a pass share one instance.
final class ConfigurationFindings {
  /// Whether this pass only lists the known settings (`ConfigurationSchema.known`) instead of reading a configuration.
  ///
  /// The readers then pretend that each list of objects has one element, so that the keys of an element get recorded
  /// too. The caller ignores the problems of such a pass.
  let describesSchema: Bool
  private(set) var problems: [ConfigurationProblem] = []
  private(set) var warnings: [ConfigurationProblem] = []
  private(set) var known: [KnownSetting] = []
  private(set) var effective: [EffectiveSetting] = []

  init(describesSchema: Bool = false) { self.describesSchema = describesSchema }

  /// Records an error. `source` defaults to the layer that set `path`.
  func problem(_ path: String, _ message: String, _ source: SettingSource? = nil) {
    problems.append(ConfigurationProblem(path: path, message: message, source: source ?? self.source(of: path)))
  }

  /// Records a warning. `source` defaults to the layer that set `path`.
  func warning(_ path: String, _ message: String, _ source: SettingSource? = nil) {
    warnings.append(ConfigurationProblem(path: path, message: message, source: source ?? self.source(of: path)))
  }

  /// Does nothing unless `describesSchema` is set.
  func recordKnown(_ pattern: @autoclosure () -> String, expected: String) {
    guard describesSchema else { return }
    let pattern = pattern()
    if !known.contains(where: { $0.pattern == pattern }) {
      known.append(KnownSetting(pattern: pattern, expected: expected))
    }
  }

  func recordEffective(_ path: SettingPath, _ shown: JSON, _ source: SettingSource) {
    effective.append(EffectiveSetting(path: path, shown: shown, source: source))
  }

  /// The layer that set the setting at `path`.
  func source(of path: String) -> SettingSource {
    effective.last { $0.source != .builtIn && $0.path.description == path }?.source ?? .builtIn
  }
}
