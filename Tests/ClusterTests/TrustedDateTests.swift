import EventLoop
import ExactText
import Glibc
import Gossip
import Logging
import Synchronization
import Testing

@testable import Cluster

@Suite("The date by which something is forgotten for good", .timeLimit(.minutes(5)))
struct TrustedDateTests {
  private static let day: UInt64 = 86_400_000
  private static let kind = RecordKind(rawValue: 2)

  @Test("is the one that two runs have seen, or that was steady for a day")
  func values() {
    var ahead = TrustedDate(previousRun: 100 * Self.day, date: 9000 * Self.day, at: .zero)
    #expect(ahead.advance(to: 9000 * Self.day, at: .seconds(1)) == 100 * Self.day)
    // A time server sets it right.
    #expect(ahead.advance(to: 101 * Self.day, at: .seconds(60)) == 100 * Self.day)
    #expect(ahead.advance(to: 102 * Self.day - 1, at: .seconds(86_459)) == 100 * Self.day)
    #expect(ahead.advance(to: 102 * Self.day, at: .seconds(86_460)) == 102 * Self.day)
    // The run before was the one whose clock was ahead.
    var back = TrustedDate(previousRun: 9000 * Self.day, date: 100 * Self.day, at: .zero)
    #expect(back.advance(to: 100 * Self.day, at: .zero) == 100 * Self.day)
  }

  /// What a node with this date has of its records after a change.
  private func run(_ directory: String, date: UInt64, changing name: String) async throws -> (
    names: [String], forgotten: [String]
  ) {
    let loop = try EventLoop()
    loop.start()
    let forgotten = Mutex<[String]>([])
    let rule = RecordRule(droppedAt: { record in record.body.first.map { UInt64($0) * Self.day } })
    let keeper = try RecordKeeper(
      path: "\(directory)/records", author: MemberName("a"), rules: RecordRules([Self.kind: rule]), on: loop,
      logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }, date: { date },
      onForget: { record in forgotten.withLock { $0.append(record.name.rawValue) } }, onChange: { _ in })
    let subject = Record.Subject(kind: Self.kind, name: ExactText(name))
    _ = try await keeper.change(subject) { (_, _) throws(Never) in .set(body: [20]) }
    await keeper.close()
    let names = await keeper.records.map(\.name.rawValue)
    await loop.stop()
    // As if this run had written its file at its own date.
    var times = [timespec(tv_sec: Int(date / 1000), tv_nsec: 0), timespec(tv_sec: Int(date / 1000), tv_nsec: 0)]
    try #require(utimensat(AT_FDCWD, "\(directory)/records", &times, 0) == 0)
    return (names, forgotten.withLock { $0 })
  }

  @Test("brings back what a run with a clock ahead had for over, and forgets it in its time, but for a trace")
  func runs() async throws {
    try await withDirectory { directory in
      #expect(try await run(directory, date: 10 * Self.day, changing: "a").names == ["a"])
      #expect(try await run(directory, date: 9000 * Self.day, changing: "b").names == ["a", "b"])
      #expect(try await run(directory, date: 11 * Self.day, changing: "c").names == ["a", "b", "c"])
      _ = try await run(directory, date: 30 * Self.day, changing: "d")
      let end = try await run(directory, date: 31 * Self.day, changing: "e")
      // The newest by its version, which its run's date made.
      #expect(end.names == ["b"] && end.forgotten.sorted() == ["a", "c", "d", "e"])
    }
  }
}
