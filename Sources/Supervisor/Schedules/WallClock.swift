import Foundation

/// The clock on the wall of a time zone.
struct WallClock: Sendable {
  private let zone: TimeZone

  /// - Parameter name: of the tz database, such as "Europe/Berlin"; `nil` for a zone that is not known here.
  init?(_ name: String) {
    // Foundation hashes the name as a `String`, which takes quadratic time for combining marks.
    guard name.utf8.count <= 64, name.utf8.allSatisfy({ (0x21...0x7E).contains($0) }) else { return nil }
    guard let zone = name == "UTC" ? TimeZone(secondsFromGMT: 0) : TimeZone(identifier: name) else { return nil }
    self.zone = zone
  }

  /// By how many seconds it is ahead of UTC.
  private func offset(at time: Int64) -> Int64 {
    Int64(zone.secondsFromGMT(for: Foundation.Date(timeIntervalSince1970: Double(time))))
  }

  /// When an expression fires next, in seconds since 1970 UTC.
  ///
  /// What would fire at a time that the clock leaps over fires at the first instant behind the leap. What would fire twice,
  /// since the clock was set back, fires the first time, unless it fires in every hour.
  func next(_ cron: CronExpression, after time: Int64) -> Int64? {
    let (before, after) = (offset(at: time - 86_400), offset(at: time + 86_400))
    var wall = time + min(before, after, offset(at: time)) - 1
    var best: Int64?
    while let next = cron.next(after: wall) {
      if let best, next - max(before, after) > best { break }
      for instant in instants(next, isHourly: cron.isHourly) where instant > time && instant < best ?? .max {
        best = instant
      }
      wall = next
      // Where nothing leaps, the first is the one.
      if best != nil, before == after { break }
    }
    return best
  }

  /// The instants at which the clock shows a time, and counts.
  private func instants(_ wall: Int64, isHourly: Bool) -> [Int64] {
    let offsets = Set([offset(at: wall - 86_400), offset(at: wall + 86_400)])
    let found = offsets.map { wall - $0 }.filter { offset(at: $0) == wall - $0 }.sorted()
    if !found.isEmpty { return isHourly ? found : [found[0]] }
    return isHourly ? [] : [leap(before: wall - offsets.min()!)]
  }

  /// The first instant with the offset that holds at another one.
  private func leap(before time: Int64) -> Int64 {
    var (low, high) = (time - 172_800, time)
    let offset = offset(at: time)
    while high - low > 1 {
      let middle = (low + high) / 2
      if self.offset(at: middle) == offset { high = middle } else { low = middle }
    }
    return high
  }
}
