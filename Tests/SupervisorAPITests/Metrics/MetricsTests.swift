// /metrics is what Prometheus reads: the text format, and numbers that are true.

import JSONRPC
import Supervisor
import TestKit
import Testing

@testable import Registry
@testable import Runners
@testable import SupervisorAPI

/// The text exposition format, version 0.0.4, read strictly.
private struct Exposition {
  var types: [String: String] = [:]
  var helps: Set<String> = []
  /// By name and labels, as written.
  var samples: [String: Double] = [:]
  var problems: [String] = []

  init(_ text: String) {
    if !text.hasSuffix("\n") { problems.append("the last line does not end") }
    var current = ""
    for line in text.split(separator: "\n") {
      if let help = line.wholeMatch(of: /# HELP ([a-z_]+) .+/) {
        if !helps.insert(String(help.1)).inserted { problems.append("twice: \(line)") }
      } else if let type = line.wholeMatch(of: /# TYPE ([a-z_]+) (counter|gauge|histogram)/) {
        current = String(type.1)
        if types.updateValue(String(type.2), forKey: current) != nil { problems.append("twice: \(line)") }
      } else if let sample = line.wholeMatch(
        of: /(([a-z_]+)(?:\{[a-z_]+="(?:[^"\\]|\\["\\n])*"(?:,[a-z_]+="(?:[^"\\]|\\["\\n])*")*\})?) ([0-9.e+-]+)/)
      {
        let suffixes = types[current] == "histogram" ? ["_bucket", "_sum", "_count"] : [""]
        if !suffixes.contains(where: { current + $0 == sample.2 }) { problems.append("outside of its family: \(line)") }
        if types[current] == "counter" && !current.hasSuffix("_total") { problems.append("no _total: \(line)") }
        guard let value = Double(sample.3) else {
          problems.append("no number: \(line)")
          continue
        }
        if samples.updateValue(value, forKey: String(sample.1)) != nil { problems.append("twice: \(line)") }
      } else {
        problems.append("malformed: \(line)")
      }
    }
    if helps != Set(types.keys) { problems.append("help and types differ") }
  }
}

@Suite("Metrics", .timeLimit(.minutes(5)))
struct MetricsTests {
  @Test("parse as Prometheus' text format and count what happened, whatever the names")
  func exposition() async throws {
    try await TestNode.run { node async throws in
      let odd = "a\"b\\c é{}"
      try await node.register(odd, queue: "q,=2")
      _ = try await node.run(job("c", runner: odd, executor: "echo"))
      _ = try await node.run(job("f", "false"))
      _ = try await node.run(job("t", "sleep 60", timeout: 0.05))
      try await node.start(job("running", "sleep 60"))
      try await node.expect("running", becomes: "running")
      // A launch is counted after the job is recorded as running.
      #expect(await eventually { node.registry.context.measurements.launching.count == 3 })
      try await node.start(job("queued"))
      for _ in 0..<3 { _ = try await node.call("list_runners") }
      _ = try await node.error("get_runner_status", ["nobody"])
      for name in ["made_up_1", "made_up_2"] { _ = try await node.error(name) }
      #expect(try await node.call("stop_runner", [.string(odd)]) == .null)

      let page = try await node.exchange("GET", "/metrics")
      #expect(page.status == 200)
      #expect(page.headers["content-type"] == "text/plain; version=0.0.4; charset=utf-8")
      let metrics = Exposition(page.text)
      #expect(metrics.problems == [])
      let expected: [(String, Double)] = [
        ("hero_runners", 2), (#"hero_runner_up{runner="r",queue="q"}"#, 1),
        (#"hero_runner_up{runner="a\"b\\c é{}",queue="q,=2"}"#, 0), (#"hero_jobs_queued{runner="r",queue="q"}"#, 1),
        (#"hero_jobs_running{runner="r",queue="q"}"#, 1),
        (#"hero_jobs_ended_total{runner="a\"b\\c é{}",status="completed"}"#, 1),
        (#"hero_jobs_ended_total{runner="r",status="failed"}"#, 1),
        (#"hero_jobs_ended_total{runner="r",status="timeout"}"#, 1),
        (#"hero_jobs_ended_total{runner="r",status="completed"}"#, 0),
        (#"hero_rpc_calls_total{method="list_runners",code="0"}"#, 3),
        (#"hero_rpc_call_seconds_bucket{method="list_runners",code="0",le="+Inf"}"#, 3),
        (#"hero_rpc_call_seconds_count{method="get_runner_status",code="-32002"}"#, 1),
        // Started: the two processes, the echo, and the one that runs.
        ("hero_job_attempts_total", 4), ("hero_job_retries_total", 0), ("hero_job_wait_seconds_count", 4),
        ("hero_job_run_seconds_count", 3), ("hero_job_launch_seconds_count", 3),
        (#"hero_rpc_calls_total{method="get_runner_status",code="-32002"}"#, 1),
        (#"hero_rpc_calls_total{method="unknown",code="-32601"}"#, 2),
      ]
      for (name, value) in expected { #expect(metrics.samples[name] == value, "\(name)\n\(page.text)") }
      #expect(metrics.samples["hero_jobs_oldest_queued_seconds", default: 0] > 0)
      #expect(metrics.types["hero_jobs_ended_total"] == "counter" && metrics.types["hero_runner_up"] == "gauge")
      #expect(!page.text.contains("made_up"))
    }
  }

  @Test func `a runner with more blocked jobs than it watches is counted`() async throws {
    try await TestNode.run { node async throws in
      func parkingRunners(with numbers: Range<Int>) async throws -> Double? {
        let jobs = numbers.map { job("j\($0)", executor: "echo").with("after", value: ["first"]) }
        _ = try await node.call("jobs.submit", ["secret": .string(Key.user), "jobs": .array(jobs)])
        return Exposition(try await node.exchange("GET", "/metrics").text).samples["hero_runners_with_parked_jobs"]
      }
      try await node.create(job("first"))
      #expect(try await parkingRunners(with: 0..<2000) == 0)
      #expect(try await parkingRunners(with: 2000..<2001) == 1)
    }
  }
}
