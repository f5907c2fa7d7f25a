import Wire

/// What was measured during one attempt. A worker may report any figure without the others.
package struct ResourceUsage: Hashable, Sendable {
  /// User and system time of all its processes.
  package let cpuMicroseconds: Int?
  /// The peak resident size of its largest process.
  package let peakMemoryBytes: Int?
  package var masked: MaskCounts? { extras.value?.masked }
  package var times: OutputTimes? { extras.value?.times }
  /// Not stored: the history has its note as the reason of the attempt's end.
  package var leftovers: LeftoverProcesses? { extras.value?.leftovers }
  /// Not part of the wire encoding, which is older.
  private let extras: Rare<Extras>

  private struct Extras: Hashable, Sendable {
    let masked: MaskCounts?
    let times: OutputTimes?
    let leftovers: LeftoverProcesses?
  }

  /// Fails if nothing is known.
  package init?(
    cpuMicroseconds: Int?, peakMemoryBytes: Int?, masked: MaskCounts? = nil, times: OutputTimes? = nil,
    leftovers: LeftoverProcesses? = nil
  ) {
    let hasExtras = masked != nil || times != nil || leftovers != nil
    if cpuMicroseconds == nil, peakMemoryBytes == nil, !hasExtras { return nil }
    extras = Rare(hasExtras ? Extras(masked: masked, times: times, leftovers: leftovers) : nil)
    self.cpuMicroseconds = cpuMicroseconds
    self.peakMemoryBytes = peakMemoryBytes
  }

  /// Takes everything else from `base`.
  init?(_ base: ResourceUsage?, masked: MaskCounts?, times: OutputTimes?) {
    self.init(
      cpuMicroseconds: base?.cpuMicroseconds, peakMemoryBytes: base?.peakMemoryBytes, masked: masked, times: times,
      leftovers: base?.leftovers)
  }

  /// Takes everything else from `base`.
  init?(_ base: ResourceUsage?, leftovers: LeftoverProcesses?) {
    self.init(
      cpuMicroseconds: base?.cpuMicroseconds, peakMemoryBytes: base?.peakMemoryBytes, masked: base?.masked,
      times: base?.times, leftovers: leftovers)
  }

  package var cpuSeconds: Double? { cpuMicroseconds.map { Double($0) / 1e6 } }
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
