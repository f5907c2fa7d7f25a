import Wire

/// Identifies a window: short jobs that start in one commit, and run one after another in a single slot.
///
/// The stores have no column for it. A lease's number and a shared store's token of the start begin with its bits.
public struct LeaseWindow: Hashable, Sendable {
  /// The lowest eight bits are zero.
  package let bits: UInt64

  package static let maximumJobs = 256
  /// How long its jobs are expected to take together.
  package static let plannedTime = Duration.milliseconds(20)
  /// After this time it starts no further job, and returns the rest to their queue.
  package static let longestTime = Duration.milliseconds(50)

  /// The window to which a lease's number, or a start's token, would belong.
  package init(containing number: UInt64) { bits = number & ~UInt64(Self.maximumJobs - 1) }

  package static func random() -> Self { Self(containing: .random(in: 0...(.max))) }

  /// Returns the number of a lease in this window. Consecutive indices give distinct numbers.
  package func leaseNumber(_ index: Int) -> UInt64 { bits | UInt64(index % Self.maximumJobs) }
}

extension JobRecord {
  /// Whether the job runs as part of a window. Nobody knows whether such a job has begun, so its attempt is among
  /// `interruptions` until its end is reported. Every kind of recovery then requeues it without using up an attempt.
  package var isInWindow: Bool { status == .running && attempt > 0 && attempt == interruptions }
}

extension JobOptions {
  package var startsOnlyOnce: Bool { retry.maxAttempts == 1 }
}

extension WorkLease {
  /// Whether both leases are for the same slot.
  package func sharesWindow(with other: WorkLease) -> Bool {
    LeaseWindow(containing: number) == LeaseWindow(containing: other.number)
  }
}

/// The end of a lease, as one element of a list.
package struct LeaseEnd: Sendable {
  package let lease: WorkLease
  package let report: AttemptReport

  package init(_ lease: WorkLease, _ report: AttemptReport) { (self.lease, self.report) = (lease, report) }
}

extension LeaseEnd: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(each: lease, TimedReport(report), report.leftovers, report.startFault)
    writer.add(report.duration.map { Int($0 / .microseconds(1)) })
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    let lease: WorkLease = try reader.value()
    var report = try reader.value(TimedReport.self).report
    report.leftovers = try reader.value(LeftoverProcesses?.self)
    report.startFault = try reader.value(StartFault?.self)
    report.duration = try reader.value(Int?.self).map { .microseconds(max(0, $0)) }
    self.init(lease, report)
  }
}

/// The response to a list of `LeaseEnd`s.
package struct LeaseExchange: Sendable {
  /// For each end, whether it is on disk. The others have to be reported singly, which also gives the reason.
  package var recorded: [Bool]
  /// The next jobs. Those of a window are adjacent, and in order.
  package var jobs: [LeasedJob]

  package init(recorded: [Bool], jobs: [LeasedJob] = []) { (self.recorded, self.jobs) = (recorded, jobs) }

  /// The outcome of a list that could not be delivered.
  package init(failing ends: [LeaseEnd]) { self.init(recorded: ends.map { _ in false }) }
}

extension LeaseExchange: WireValue {
  package func encode(into writer: inout WireWriter) { writer.add(each: recorded, jobs) }

  package init(from reader: inout WireReader) throws(MalformedWire) { (recorded, jobs) = try reader.values() }
}

extension Array {
  /// Splits leased jobs into the lists that share a slot.
  package func windows(by lease: (Element) -> WorkLease) -> [[Element]] {
    var windows: [[Element]] = []
    for element in self {
      if let last = windows.last?.last, lease(last).sharesWindow(with: lease(element)) {
        windows[windows.count - 1].append(element)
      } else {
        windows.append([element])
      }
    }
    return windows
  }
}
