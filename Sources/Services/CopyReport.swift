import Cluster

/// One copy of a service, as its node reports it.
package struct CopyReport: Hashable, Sendable {
  package let service: ServiceName
  package let node: NodeName
  /// Counts from 0 on each node.
  package let replica: Int
  package var revisionID: Int
  package var revisionNumber = 0
  package var state = CopyStatus.State.starting
  package var uptimeSeconds: Double?
  package var restarts = 0
  package var memoryBytes: Int?
  /// Whether it is in a crash loop, or has failed without ever being healthy and lasting for `healthy_after`.
  package var isFailing = false
  package var lastError: String?

  // Only `NodeCopies` transmits the rest.

  package var pid: Int?
  /// Whether its main process is still the shell.
  var isShell = false
  /// How many of its processes have failed.
  var failures = 0
  /// The time since its last failure or failed check.
  var healthySeconds = 0.0
  /// Whether it starts again after a healthy process has exited with status 0.
  var isRecycling = false
  /// Whether a healthy process has failed. Only this node knows it.
  var hasCrashed = false

  var isUp: Bool { state == .healthy || isRecycling }

  /// Whether it has failed lately, but is too new for its own count to show a crash loop. A loop of failed starts ends
  /// with the first healthy process.
  var mayContinueCrashLoop: Bool { (1..<3).contains(failures) && (hasCrashed ? healthySeconds < 300 : !isUp) }

  /// After this many runs that are shorter than `healthy_after`, a copy that must last is failing.
  private static let mostShortRuns = 3

  /// - Parameter mustLast: whether the copy works only once a single process has run for `healthyAfter`.
  mutating func setHealth(from status: CopyStatus, healthyAfter: Duration, trial: Duration = .zero, mustLast: Bool) {
    let hasLasted = status.longestRun >= healthyAfter
    (restarts, failures, lastError) = (status.restarts, status.totalFailures, status.lastError)
    healthySeconds = (status.healthySince?.duration(to: .now) ?? .zero) / Duration.seconds(1)
    hasCrashed = status.hasCrashed
    isRecycling = status.state == .starting && status.healthySince != nil
    isFailing =
      status.isCrashLooping || (status.failures > 0 && !(status.wasHealthy && hasLasted && status.longestRun >= trial))
    guard mustLast, !hasLasted else { return }
    healthySeconds = min(healthySeconds, (status.uptime ?? .zero) / Duration.seconds(1))
    guard restarts >= Self.mostShortRuns, !isFailing else { return }
    isFailing = true
    lastError = "it keeps exiting before healthy_after, unlike the previous version: \(lastError ?? "exit status 0")"
  }

  static func isOrdered(_ a: CopyReport, _ b: CopyReport) -> Bool {
    a.node != b.node ? a.node < b.node : a.replica < b.replica
  }
}

extension CopyReport: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(service)
    writer.add(node)
    for number in [replica, revisionID, revisionNumber] { writer.add(number) }
    writer.add(state.rawValue)
    writer.add(uptimeSeconds)
    writer.add(restarts)
    writer.add(memoryBytes)
    writer.add(isFailing)
    writer.add(lastError)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    service = try reader.value()
    node = try reader.value()
    replica = try reader.value()
    revisionID = try reader.value()
    revisionNumber = try reader.value()
    state = CopyStatus.State(rawValue: try reader.value(String.self)) ?? .starting
    uptimeSeconds = try reader.value(Double?.self)
    restarts = try reader.value()
    memoryBytes = try reader.value(Int?.self)
    isFailing = try reader.value()
    lastError = try reader.value(String?.self)
  }
}
