import JSONRPC
import Testing

@testable import NodeSettings

@Suite("The setting reader")
struct SettingReaderTests {
  @Test("fills a duration from seconds, and keeps the option's default if the key is absent or invalid")
  func durations() {
    let findings = ConfigurationFindings()
    let json: JSON = ["set": .double(1.5), "invalid": .int(11)]
    var reader = SettingReader(SettingNode(json, source: .builtIn), findings: findings)
    for (key, expected) in [("set", 1500), ("invalid", 7000), ("absent", 7000)] {
      var option = Duration.seconds(7)
      reader.fill(&option, key, seconds: 0...10)
      #expect(option == .milliseconds(expected))
    }
    #expect(findings.effective.map { $0.shown.text } == ["1.5", "7", "7"])
    #expect(
      findings.problems.map(\.description) == [
        "invalid: expected a number from 0 to 10 (seconds, or a duration such as \"5m\"), got 11"
      ])
  }
}
