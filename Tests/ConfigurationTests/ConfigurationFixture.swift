import TestKit

@testable import NodeSettings

extension TemporaryDirectory {
  /// Loads a configuration from a file in this directory.
  func load(
    _ json: String, _ environment: [String: String] = [:], missing: ConfigurationLoader.MissingSecrets = .areProblems
  ) throws(ConfigurationError) -> ConfigurationLoader.Loaded {
    try ConfigurationLoader(file: write(json, to: "c.json"), environment: environment, missingSecrets: missing).load()
  }

  /// The messages of a configuration's errors, one per line.
  func errors(
    _ json: String, _ environment: [String: String] = [:], missing: ConfigurationLoader.MissingSecrets = .areProblems
  ) -> String {
    do throws(ConfigurationError) { _ = try load(json, environment, missing: missing) } catch {
      return error.problems.map(\.message).joined(separator: "\n")
    }
    return ""
  }
}

/// A text in each encoding and with each line ending that editors use.
func savedForms(of text: String) -> [[UInt8]] {
  let windows = text.replacing("\n", with: "\r\n")
  return [text, windows, text.replacing("\n", with: "\r")].flatMap { form -> [[UInt8]] in
    let marked = "\u{FEFF}" + form
    let units: [[UInt8]] = marked.utf16.map { [UInt8($0 >> 8), UInt8($0 & 0xFF)] }
    return [Array(form.utf8), Array(marked.utf8), units.flatMap { $0 }, units.flatMap { [$0[1], $0[0]] }]
  }
}
