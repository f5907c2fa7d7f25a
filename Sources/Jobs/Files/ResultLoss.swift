import ExactText

/// What a completed job's result lacks of what the job produced.
package struct ResultLoss: Sendable {
  package var droppedBytes: Int64 = 0
  /// How often a secret was replaced.
  package var masked = 0

  /// With neither of the above, bytes that are not UTF-8 were replaced.
  package var cause: ErrorCause { droppedBytes > 0 ? .outputTruncated : masked > 0 ? .outputMasked : .outputNotText }
}

extension JobControl {
  /// Returns `nil` if a result is whole. Only a result with one of the markers costs a lookup, which tells the node's
  /// markers from those that the job has printed itself.
  package nonisolated func loss(in result: String, of id: JobID) async throws(SupervisorError) -> ResultLoss? {
    let markers = ResultMarkers(result)
    let cut = markers.mayBeCut ? MessageText.removingCutMarker(from: Array(result.utf8))?.missing : nil
    var loss = ResultLoss()
    if markers.hasMask || cut != nil {
      let details = try await details(id)
      loss.masked = details.history.masked(inAttempt: details.record.attempt)?.result ?? 0
      if let cut, try await isTruncated(details) { loss.droppedBytes = cut }
      if loss.droppedBytes > 0 || loss.masked > 0 { return loss }
    }
    guard markers.hasReplacement else { return nil }
    return try await isRepaired(result, of: id) ? loss : nil
  }

  /// Whether a result is the job's output with its invalid UTF-8 replaced. A function's value is unrelated to its output.
  private nonisolated func isRepaired(_ result: String, of id: JobID) async throws(SupervisorError) -> Bool {
    var bytes: [UInt8] = []
    // A replacement is never shorter than what it replaces.
    while bytes.count <= result.utf8.count {
      let part = try await output(id, OutputRequest(stdout: bytes.count, limit: 1 << 20)).stdout
      bytes += part.bytes
      if part.isAtEnd || part.bytes.isEmpty || part.dropped > 0 { break }
    }
    return String(validating: bytes, as: UTF8.self) == nil && String(decoding: bytes, as: UTF8.self).isExactly(result)
  }
}

/// The traces that a change by the node would have left in a result. Every result is searched, hence the single pass.
private struct ResultMarkers {
  /// `***`
  private(set) var hasMask = false
  /// A line that begins like the cut marker, with `[ou`.
  private(set) var mayBeCut = false
  /// U+FFFD
  private(set) var hasReplacement = false

  init(_ result: String) {
    var text = result
    text.withUTF8 { bytes in
      var (window, index): (UInt32, Int) = (0, 0)
      while index < bytes.count {
        window = window &<< 8 | UInt32(truncatingIfNeeded: bytes[index])
        if window & 0xFF_FFFF == 0x2A_2A2A { hasMask = true }
        if window & 0xFF_FFFF == 0xEF_BFBD { hasReplacement = true }
        if window == 0x0A5B_6F75 { mayBeCut = true }
        index += 1
      }
    }
  }
}
