import EventLoop
import Synchronization
import TestKit
import Testing

@testable import Execution
@testable import JobModel

@Suite(.timeLimit(.minutes(1)))
struct AttemptWindowTests {
  /// What has happened, in order.
  private final class Journal: Sendable {
    let lines = Mutex<[String]>([])
    func add(_ line: String) { lines.withLock { $0.append(line) } }
    func has(_ prefix: String) -> Bool { lines.withLock { $0.contains { $0.hasPrefix(prefix) } } }
  }

  private static let success = AttemptReport(.finished(WorkOutcome(.success(""))), output: JobOutput())

  /// Runs three attempts in a window, and returns the journal.
  private func run(
    mayContinue: Bool = true, _ job: @escaping @Sendable (Int, Journal, EventLoop) async -> AttemptReport
  ) async throws -> [String] {
    let journal = Journal()
    try await withLoop { loop in
      let host = AttemptWindow.Host(mayContinue: { mayContinue }, passSlot: { _ in }) { reports, _ in
        journal.add(
          "list " + reports.map { "\($0.index)\($0.report.end == .released ? "r" : "")" }.joined(separator: " "))
        return reports.map { _ in true }
      }
      let window = AttemptWindow(count: 3, on: loop, host)
      let attempts = (0..<3).map { index in
        Task(executorPreference: loop) {
          let place = window[index]
          defer { place.leave() }
          let report = await place.awaitTurn() ? await job(index, journal, loop) : AttemptReport(.released)
          if await !place.finish(report) { journal.add("alone \(index)") }
        }
      }
      for attempt in attempts { await attempt.value }
    }
    return journal.lines.withLock { $0 }
  }

  @Test func `a failure is reported alone, and releases the rest`() async throws {
    let lines = try await run { _, _, _ in AttemptReport(.finished(WorkOutcome(.error("no"))), output: JobOutput()) }
    #expect(lines.sorted() == ["alone 0", "list 1r 2r"])
  }

  @Test func `the jobs behind a slow one are released while it runs`() async throws {
    let lines = try await run { _, journal, loop in
      while !journal.has("list") { try? await loop.sleep(for: .milliseconds(5)) }
      return Self.success
    }
    #expect(lines == ["list 1r 2r", "alone 0"])
  }

  @Test func `no job begins once the host says so`() async throws {
    let lines = try await run(mayContinue: false) { index, journal, _ in
      journal.add("run \(index)")
      return Self.success
    }
    #expect(lines == ["run 0", "list 0 1r 2r"])
  }
}
