/// The layout of a job's backlog position in an embedded store: the generation of the queue's owner in the upper bits,
/// the order within that generation in the lower bits.
///
/// A queue's generation is the highest epoch among its runners, so it grows when the queue changes owner. A job that
/// was queued at an earlier owner therefore precedes those queued at the present one, even if its transfer ends later.
public enum QueuePosition {
  private static let orderBits = 40
  /// The bits that give the order within a generation.
  public static let orderMask: Int64 = (1 << orderBits) - 1

  /// Returns the first position of a generation. Generations saturate at 2^22 - 1, about four million.
  public static func first(of generation: UInt64) -> Int64 { Int64(min(generation, (1 << 22) - 1)) << orderBits }
}
