import EventLoop
import JSONRPC
import JobModel
import TestKit
import Testing

@testable import Catalog
@testable import NodeSettings
@testable import SupervisorAPI

struct ConfigurationTextTests {
  @Test func `an ordinary file means the same as a clean one`() throws {
    let directory = TemporaryDirectory()
    let clean = try directory.load(
      #"{"jobs": {"drain_seconds": 3600}, "retention": {"days": 14}, "runners": [{"name": "é // \" /* # ,]"}]}"#)
    let typed = #"""
      // Ada's "production" node
      {"$schema": "hero.json", "jobs": {"drain_seconds": "1h", /* was
        "30s" */ }, # two weeks
       "retention": {"days": "2w"}, "runners": [{"name": "é // \" /* # ,]",},],
      } // end
      """#
    for bytes in savedForms(of: typed) {
      try DurableFile.write(bytes, to: "\(directory.path)/c.json")
      let loaded = try ConfigurationLoader(file: "\(directory.path)/c.json", environment: [:]).load()
      #expect(ConfigurationPresentation(loaded).json == ConfigurationPresentation(clean).json)
    }
  }

  @Test func `a quoted number is a number, and a padded name gets a warning`() throws {
    let directory = TemporaryDirectory()
    let loaded = try directory.load(#"{"retention": {"days": "3"}, "runners": [{"name": "r ", "concurrency": "4"}]}"#)
    #expect(loaded.configuration.retention.days == 3 && loaded.configuration.runners[0].concurrency == 4)
    #expect(loaded.warnings.map(\.path) == ["runners[0].name"])
  }

  @Test func `a syntax error names its cause and line, and no value`() {
    let directory = TemporaryDirectory()
    let cases = [
      ("{'s3cret': 1}", "straight double quotes"), ("{“a”: 1}", "straight double quotes"),
      (#"{"a": s3cret}"#, "need double quotes"), (#"{"a": 1 "b": 2}"#, "comma or colon"),
      (#"{"a": True}"#, "lowercase"), (#"{"a": "C:\s3cret"}"#, "backslash"), (#"{"a": "s3cret}"#, "closing quote"),
      ("{} /* x", "never closed"), (#"{"a": {}"#, "never closed"), (#"{"a": [}"#, "does not match"),
      (#"{"a": 1, "a": 2}"#, "duplicate"), ("api:", "JSON object"), ("{} {}", "end of the document"),
      (#"{"a": 010}"#, "invalid number"), (#"{"a": [,]}"#, "unexpected"),
    ]
    for (text, cause) in cases {
      let error = directory.errors("/* one\ntwo */\n\(text)\n")
      #expect(error.contains(cause) && error.contains("line 3") && !error.contains("s3cret"), "\(error)")
    }
    let latin1 = #expect(throws: TextFile.Failure.self) { try TextFile.decode([0x7B, 0x0A, 0xE9, 0x7D]) }
    #expect(latin1?.reason.hasPrefix("line 2 is not valid UTF-8") == true)
  }

  @Test func `every runner setting means the same in the file and in the API`() throws {
    let directory = TemporaryDirectory()
    let runner = """
      {"name": "r", "concurrency": 7, "executors": ["greet"], "on_node_loss": "fail", "max_attempts": 9,
       "retry_on": ["timeout", 75], "backoff": {"kind": "constant", "seconds": "1h"}, "workers": "remote",
       "default_timeout_seconds": "1500ms", "lease_seconds": "2min", "rate": {"starts": 5, "seconds": "1m"},
       "require": ["gpu"], "prefer": ["!spot"], "resources": {"cpus": 0.5, "memory": "8GiB"},
       "max_resources": {"cpus": 4}}
      """
    let fields = try #require(try JSON.parse(runner).objectValue)
    #expect(Set(fields.keys) == Set(RunnerOverrides.fields + ["name"]))
    let configured = try directory.load(#"{"runners": [\#(runner)]}"#).configuration.runners[0]
    #expect(try Params(fields).runnerOverrides(over: RunnerOverrides()) == RunnerOverrides(configured, isPaused: false))
    #expect(configured.backoff.pause(after: 1, fraction: 0) == .seconds(3600))
    #expect(configured.defaultTimeoutSeconds == 1.5 && configured.leaseSeconds == 120)
  }

  @Test(arguments: ["max_request_bytes", "max_response_bytes"])
  func `the buffer budget follows the size limits unless it is set`(setting: String) throws {
    let directory = TemporaryDirectory()
    let raised = try directory.load(#"{"api": {"\#(setting)": 200000000}}"#).configuration.api.server
    #expect(raised.maxBufferedBytes == 412_582_912 && raised.maxUnauthenticatedBytes == 206_291_456)
    let lowered = try directory.load(#"{"api": {"\#(setting)": 2000}}"#).configuration.api.server
    #expect(lowered.maxBufferedBytes == 268_435_456 && lowered.maxUnauthenticatedBytes == 16_777_216)
  }
}
