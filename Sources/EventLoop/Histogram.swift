import Synchronization

/// A Prometheus-style histogram of durations. Adding a sample takes a search of ten bounds and two stores, with no lock
/// or allocation.
///
///     let start = ContinuousClock.now
///     …
///     commits.add(start.duration(to: .now))
///
/// Only the loop's thread should add; any thread may read. Concurrent additions are safe but may lose samples.
public final class Histogram: Sendable {
  /// A set of upper bucket bounds; a final bucket is unbounded.
  public enum Scale: Sendable {
    /// For calls, store commits and process launches: 0.5 ms to 10 s.
    case short
    /// For jobs: 10 ms to a day.
    case long

    fileprivate var bounds: [10 of Double] {
      switch self {
      case .short: [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.1, 0.5, 2.5, 10]
      case .long: [0.01, 0.1, 1, 5, 30, 120, 600, 3600, 21_600, 86_400]
      }
    }
  }

  /// The upper bounds of the buckets, in seconds.
  private let bounds: [10 of Double]
  private let counts: [11 of Atomic<UInt64>]
  /// The total in seconds, stored as the bit pattern of a `Double`.
  private let sum = Atomic<UInt64>(0)

  /// Creates an empty histogram with the buckets of `scale`.
  public init(_ scale: Scale) {
    bounds = scale.bounds
    counts = InlineArray { _ in Atomic(0) }
  }

  /// Records a sample. A negative duration, which a clock adjustment can cause, counts as zero.
  public func add(_ time: Duration) {
    // Convert the two 64-bit halves separately: converting the 128-bit integer to `Double` takes a microsecond.
    let whole = time.attoseconds
    let (high, low) = (Int64(truncatingIfNeeded: whole >> 64), UInt64(truncatingIfNeeded: whole))
    let seconds = max(0, (Double(high) * 0x1p64 + Double(low)) / 1e18)
    var index = 0
    while index < bounds.count, seconds > bounds[index] { index += 1 }
    counts[index].store(counts[index].load(ordering: .relaxed) &+ 1, ordering: .relaxed)
    let before = Double(bitPattern: sum.load(ordering: .relaxed))
    sum.store((before + seconds).bitPattern, ordering: .relaxed)
  }

  /// A snapshot of a histogram.
  public struct Reading: Sendable {
    /// The cumulative buckets: how many samples took at most `seconds`.
    public let upTo: [(seconds: Double, count: UInt64)]
    /// The number of samples, including those above the last bound.
    public let count: UInt64
    /// The total of all samples, in seconds.
    public let sum: Double
  }

  /// A snapshot of all samples so far.
  public var reading: Reading {
    var count: UInt64 = 0
    let upTo = bounds.indices.map { index in
      count += counts[index].load(ordering: .relaxed)
      return (bounds[index], count)
    }
    count += counts[bounds.count].load(ordering: .relaxed)
    return Reading(upTo: upTo, count: count, sum: Double(bitPattern: sum.load(ordering: .relaxed)))
  }

  /// The number of samples so far.
  public var count: UInt64 { reading.count }
}
