import Cluster

/// What one attempt consumed. A worker may report either figure without the other.
package struct ResourceUsage: Hashable, Sendable {
  /// User and system time of all its processes.
  package let cpuMicroseconds: Int?
  /// The peak resident size of its largest process.
  package let peakMemoryBytes: Int?

  /// Fails if neither is known.
  package init?(cpuMicroseconds: Int?, peakMemoryBytes: Int?) {
    if cpuMicroseconds == nil, peakMemoryBytes == nil { return nil }
    self.cpuMicroseconds = cpuMicroseconds
    self.peakMemoryBytes = peakMemoryBytes
  }

  package var cpuSeconds: Double? { cpuMicroseconds.map { Double($0) / 1e6 } }

  /// The attempt whose end this task is storing. Like `JobEvent.caller`, it reaches the store beside the transition,
  /// whose cases are public.
  @TaskLocal package static var ending: Ending?

  /// A class, so that every pending step of a store grows by only a pointer.
  package final class Ending: Sendable {
    private let job: JobID
    private let usage: ResourceUsage

    package init(_ usage: ResourceUsage, of job: JobID) { (self.usage, self.job) = (usage, job) }

    /// Returns the usage to store with a step. Tasks inherit `ending`, so it may be about another step.
    package func usage(for step: JobTransition, of id: JobID) -> ResourceUsage? {
      switch step {
      case .finish, .retryAfterBackoff, .requeue, .interrupt: job == id ? usage : nil
      default: nil
      }
    }
  }
}

extension ResourceUsage: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(cpuMicroseconds)
    writer.add(peakMemoryBytes)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    guard let usage = Self(cpuMicroseconds: try reader.value(Int?.self), peakMemoryBytes: try reader.value(Int?.self))
    else { throw MalformedWire("an empty resource usage") }
    self = usage
  }
}
