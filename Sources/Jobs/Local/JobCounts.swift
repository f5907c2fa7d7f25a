import Cluster

/// The number of jobs in each state.
package struct JobCounts: Sendable {
  package var counts: [JobStatus: Int] = [:]
  /// The states that have more jobs than were counted.
  package var capped: Set<JobStatus> = []

  static func + (a: JobCounts, b: JobCounts) -> JobCounts {
    JobCounts(counts: a.counts.merging(b.counts, uniquingKeysWith: +), capped: a.capped.union(b.capped))
  }
}

extension JobCounts: WireValue {
  package func encode(into writer: inout WireWriter) {
    for status in JobStatus.allCases {
      writer.add(counts[status] ?? 0)
      writer.add(capped.contains(status))
    }
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    for status in JobStatus.allCases {
      let count: Int = try reader.value()
      guard (0...1 << 40).contains(count) else { throw MalformedWire("an invalid count of jobs") }
      counts[status] = count
      if try reader.value(Bool.self) { capped.insert(status) }
    }
  }
}
