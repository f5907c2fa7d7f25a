import Foundation
import TestKit
import Testing

/// Clients of a chaos test; they say what they were told, and check it.
protocol ChaosWorkers: Actor {
  /// Sends jobs until `stop`. The minute is counted from 0.
  func work(client: Int, minute: Int) async
  func begin()
  func stop()
}

/// The time of a chaos test: HERO_CHAOS_SECONDS, 60 by itself. Nodes are disturbed while clients work; after each minute all is
/// made well again, and clients rest until the nodes agree and every job has ended. So a fault shows soon after it arose, and
/// the memory of nodes can be compared at equal states.
struct ChaosMinutes {
  private let scene: ClusterScene
  private let names: [String]
  private let chaos = Chaos.current
  private let count: Int
  private let length: Duration
  /// In a run of several minutes, a node that may be paused and cut off, but not killed: whose memory is looked at.
  let survivor: String?

  init(_ scene: ClusterScene, _ names: [String]) {
    (self.scene, self.names) = (scene, names)
    let seconds = ProcessInfo.processInfo.environment["HERO_CHAOS_SECONDS"].flatMap(Double.init) ?? 60
    count = max(1, Int(seconds / 60))
    length = .seconds(seconds / Double(count))
    var dice = chaos.generator("survivor")
    survivor = count > 1 ? names.randomElement(using: &dice) : nil
  }

  /// - Parameter disturb: does so until an instant, and starts again what it has stopped.
  func run(
    clients: Int, _ workers: some ChaosWorkers, surroundings: Surroundings?,
    disturb: @escaping @Sendable (inout SplitMix, ContinuousClock.Instant) async throws -> Void
  ) async throws {
    var memory: [Int] = []
    if let survivor, judgesMemory { try await fillCaches(of: survivor) }
    for minute in 0..<count {
      await workers.begin()
      let end = ContinuousClock.now + length
      try await withThrowingDiscardingTaskGroup { group in
        for client in 0..<clients { group.addTask { await workers.work(client: client, minute: minute) } }
        group.addTask {
          var dice = chaos.generator("disturbances of minute \(minute)")
          do { try await disturb(&dice, end) } catch {
            await workers.stop()
            throw error
          }
          await workers.stop()
        }
      }
      await surroundings?.heal()
      chaos.note("all has healed")
      try await rest()
      if let survivor { memory.append(await note(survivor)) }
    }
    if let survivor { report(memory, of: survivor) }
  }

  /// Until everybody sees everybody, and nothing waits or runs.
  private func rest() async throws {
    let all = Dictionary(uniqueKeysWithValues: names.map { ($0, "alive") })
    for name in names { try await scene.sees(name, all) }
    try await scene.agree(names)
    try await scene.eventually("every job has ended") {
      for status in ["queued", "running"] {
        let page = try await scene.call(names[0], "jobs.query", ["params": ["status": .string(status), "limit": 1]])
        guard page["jobs"]?.arrayValue?.isEmpty == true else { return false }
      }
      return true
    }
    chaos.note("all agree, and every job has ended")
  }

  // MARK: Memory

  static let cacheFiller = "cache-filler"
  private var judgesMemory: Bool { count >= 60 }

  /// The clients alone need most of an hour to fill a store's 4 MiB of cached records, which would look like a leak.
  private func fillCaches(of name: String) async throws {
    let runner = Self.cacheFiller
    try await scene.register(runner, at: name)
    _ = try await scene.admin("runner.move", ["name": .string(runner), "node": .string(name)], at: name)
    for number in 0..<16_000 {
      _ = try await scene.run(
        "filler-\(number)", on: runner, String(repeating: "x", count: 48), executor: "echo", at: name)
    }
  }

  /// Its resident memory, in KiB.
  private func note(_ name: String) async -> Int {
    let status = (try? String(contentsOfFile: "/proc/\(await scene.pid(name))/status", encoding: .utf8)) ?? ""
    let size = status.firstMatch(of: /VmRSS:\s*([0-9]+) kB/).flatMap { Int($0.1) } ?? 0
    chaos.note("\(name) has \(size) KiB of memory")
    return size
  }

  /// In per cent of what it had after the second minute.
  private func report(_ memory: [Int], of name: String) {
    guard memory.count > 2 else { return }
    let growth = String(format: "%+.1f", 100 * (Double(memory.last!) / Double(memory[1]) - 1))
    print("memory of \(name) after each minute: \(memory) KiB, from the second on \(growth) %")
    if judgesMemory { #expect(Double(memory.last!) <= 1.05 * Double(memory[1]), "memory grew by \(growth) %") }
  }
}
