import Catalog
import Foundation
import JSONRPC
import JobModel
import Testing

@testable import Gossip
@testable import SupervisorAPI

/// Holds the catalog's tables against what cannot be derived from them.
struct CatalogTableTests {
  private static let schemas = SupervisorAPI.openRPCDocument["components"]?["schemas"]

  private func properties(of schema: String) throws -> JSONObject {
    try #require(Self.schemas?[schema]?["properties"]?.objectValue)
  }

  @Test func `the job fields are those of the API description`() throws {
    let (contract, options) = (try properties(of: "Job"), try properties(of: "JobOptions"))
    let scheduled = try properties(of: "ScheduledJob")
    #expect(JobField.contract.map(\.name).sorted() == contract.keys.sorted())
    #expect(JobField.options.map(\.name).sorted() == options.keys.sorted())
    #expect(JobField.names(in: .schedule).sorted() == scheduled.keys.sorted())
    for field in JobField.contract {
      if let stated = scheduled[field.name]?["default"], stated != .null {
        #expect(field.defaultValue == stated, "\(field.name)")
      }
    }
    for (name, declared) in contract.members + options.members {
      // An optional field also allows null.
      let isNullable = declared["anyOf"]?.arrayValue?.count == 2 && declared["anyOf"]?[1]?["type"] == "null"
      let schema = isNullable ? declared["anyOf"]?[0] ?? declared : declared
      let types = (schema["type"]?.arrayValue ?? [schema["type"] ?? .null]).filter { $0 != "null" }
      let type = types.count == 1 ? types[0].stringValue : nil
      if type == "integer" || type == "number" { #expect(JobField.names(of: .number).contains(name)) }
      if type == "object", schema["properties"] == nil { #expect(JobField.names(of: .names).contains(name)) }
    }
  }

  @Test func `every option is shown as it was given, and the client knows what it needs`() throws {
    let upload = String(repeating: "a", count: 64)
    let samples = try JSON.parse(
      """
      {"priority": 3, "run_at": "2030-01-01T00:00:00.000Z", "start_before": "2031-01-01T00:00:00.000Z",
       "after": ["a"], "on_failure": "\(DependencyPolicy.allCases.last!.rawValue)", "limit": {"key": "k", "concurrency": 2},
       "unique": {"key": "k", "while": ["created", "queued", "running"], "for": 1.5}, "max_attempts": 2,
       "strict": true, "always": true, "allow_failure": true, "wait_for": "all", "array_size": 4,
       "traceparent": "00-\(upload.prefix(32))-\(upload.prefix(16))-01", "retry_on": ["failed", 3],
       "backoff": {"kind": "linear", "seconds": 1.5, "factor": 2.5, "max_seconds": 9.5, "jitter": 0.5},
       "resources": {"cpus": 0.5}, "require": ["a=b c"], "directory": "/a priority=1",
       "stdin": "\(upload)", "inputs": "\(upload)", "args": ["x"], "artifacts": ["out"], "input_from": {"in": "a"},
       "secret_env": {"A": "a"}, "is_condition": true, "is_list": true, "if_job": "a", "skip_with": ["a"],
       "item_from": {"job": "a", "index": 2, "max": 3}}
      """)
    for field in JobField.options {
      var given: JSONObject = ["id": "j", "runner": "r", "payload": "true"]
      given[field.name] = samples[field.name]
      let job = try Params(given.withJobDefaults(caller: nil)).asJob()
      let options = try #require(job.options, "\(field.name) needs a sample")
      #expect(JSONObject(members: options.members)[field.name] == samples[field.name])
    }
  }

  @Test func `every kind of record has a row and a rule`() throws {
    var numbers: [UInt8] = []
    let sources = #filePath.components(separatedBy: "/Tests/").dropLast().joined(separator: "/Tests/") + "/Sources"
    for path in try FileManager.default.subpathsOfDirectory(atPath: sources) where path.hasSuffix(".swift") {
      let text = try String(contentsOfFile: "\(sources)/\(path)", encoding: .utf8)
      let arguments = text.components(separatedBy: "RecordKind(rawValue: ").dropFirst()
      numbers += arguments.compactMap { UInt8($0.prefix(while: \.isNumber)) }
    }
    let kinds = Array(RecordKind.table.keys) + [.protocolFloor]
    #expect(kinds.map(\.rawValue).sorted() == numbers.sorted())
    #expect(kinds.filter { !SupervisorAPI.recordRules.knows($0) } == [])
  }
}
