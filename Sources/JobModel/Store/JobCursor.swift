import ExactText

/// Where a page of a store's jobs ends, as text `TIME-SEQ`.
///
/// Lists are ordered by creation time, newest first, then by `seq`, so a cursor stays valid after its job is deleted.
public struct JobCursor: Hashable, Sendable {
  /// The creation time of the page's last job.
  public let createdAt: Timestamp
  /// The store's increasing sequence number of that job.
  public let seq: Int64

  /// Creates the cursor that continues after the job with this sort key.
  public init(createdAt: Timestamp, seq: Int64) {
    self.createdAt = createdAt
    self.seq = seq
  }

  /// Parses the format of `text`.
  /// - Throws: `invalidCursor` if the text is malformed or out of range.
  public init(_ text: String) throws(JobStoreError) {
    // Two numbers of 19 digits at most.
    guard text.utf8.count <= 39 else { throw .invalidCursor(text) }
    let parts = text.utf8.split(separator: UInt8(ascii: "-"), omittingEmptySubsequences: false).map { Substring($0) }
    // At most the end of the year 9999, the last that a timestamp of RFC 3339 can name.
    guard parts.count == 2, let time = Int64(parts[0]), let seq = Int64(parts[1]), seq >= 0,
      Timestamp.cursorMilliseconds.contains(time)
    else { throw .invalidCursor(text) }
    self.init(createdAt: Timestamp(milliseconds: time), seq: seq)
    // Accept only the canonical form: no sign, no leading zero.
    guard self.text.isExactly(text) else { throw .invalidCursor(text) }
  }

  /// The serialized form: milliseconds since 1970, a hyphen and `seq`.
  public var text: String { "\(createdAt.milliseconds)-\(seq)" }
}

extension Timestamp {
  /// The times that a client's cursor may contain: the years 1970 to 9999. Others could overflow in a store.
  package static let cursorMilliseconds: Range<Int64> = 0..<253_402_300_800_000
}
