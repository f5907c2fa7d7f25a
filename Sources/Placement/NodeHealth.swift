import Gossip

/// What keeps a node from working, as it tells its peers.
package struct NodeHealth: Equatable, Sendable {
  /// How suitable a node is as an owner, best first.
  package enum Grade: Comparable { case healthy, failsSomeStarts, noSlots, cannotWrite }

  /// One line each in the node's record. Those of a newer peer count as failing starts.
  private var faults: Set<String> = []

  package init(canWrite: Bool = true, hasSlots: Bool = true, broken: [StartHealth.Part] = []) {
    faults = Set(broken.map(Self.line))
    if body.count > Record.maximumBodyBytes - 16 { faults = ["starts"] }
    if !canWrite { faults.insert("disk") }
    if !hasSlots { faults.insert("slots") }
  }

  package init(_ record: Record?) {
    guard let record, !record.isRemoved else { return }
    faults = Set(record.body.split(separator: UInt8(ascii: "\n")).map { String(decoding: $0, as: UTF8.self) })
  }

  package var body: [UInt8] { Array(faults.sorted().joined(separator: "\n").utf8) }
  package var hasSlots: Bool { !faults.contains("slots") }

  package var grade: Grade {
    if faults.isEmpty { return .healthy }
    if faults.contains("disk") { return .cannotWrite }
    return hasSlots ? .failsSomeStarts : .noSlots
  }

  package func mayStart(_ work: WorkKind) -> Bool {
    grade < .noSlots && !faults.contains("starts") && !faults.contains(Self.line(.executor(work.executor)))
      && !(work.features.contains(.secrets) && faults.contains(Self.line(.secrets(work.runner))))
      && !lacksCode(of: work.runner)
  }

  package func lacksCode(of runner: RunnerName) -> Bool { !faults.isEmpty && faults.contains(Self.line(.code(runner))) }

  private static func line(_ part: StartHealth.Part) -> String {
    switch part {
    case .executor(let name): "executor \(name)"
    case .secrets(let runner): "secrets \(runner)"
    case .code(let runner): "code \(runner)"
    }
  }
}
