import CTimeZone
import ExactText
import Glibc
import JobModel

/// Maps between UTC and the local time of a time zone.
struct WallClock: Sendable {
  /// `nil` for UTC, which needs no tz database.
  private var zone: hero_time_zone?

  /// Looks up a tz database name such as "Europe/Berlin"; returns `nil` if this machine does not know it.
  init?(_ name: String) {
    // In the tz database, each part of a name begins with a capital letter. That excludes "..", and the link
    // "localtime", which differs between nodes.
    guard name.utf8.count <= 64, name.utf8.allSatisfy({ (0x21...0x7E).contains($0) }),
      name.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
        .allSatisfy({ (0x41...0x5A).contains($0.first ?? 0) })
    else { return nil }
    if name == "UTC" { return }
    zone = hero_load_time_zone("\(Self.database)/\(name)")
    if zone?.address == 0 { return nil }
  }

  private static let searchedSeconds: Int64 = 50 * 366 * 86_400
  private static let database = "/usr/share/zoneinfo"

  /// Returns the tz database's spelling of a name in any letter case; `nil` if there is no such zone.
  static func spelling(of name: String) -> String? {
    if WallClock(name) != nil { return name }
    guard name.utf8.count <= 64 else { return nil }
    if name.lowercased().isExactly("utc") { return "UTC" }
    var parts: [String] = []
    for part in name.lowercased().fields(separatedBy: "/", keepingEmpty: true) {
      guard !part.hasPrefix("."), let entry = entry(part, in: ([database] + parts).joined(separator: "/")) else {
        return nil
      }
      parts.append(entry)
    }
    let spelling = parts.joined(separator: "/")
    return WallClock(spelling) == nil ? nil : spelling
  }

  private static func entry(_ lowercased: String, in path: String) -> String? {
    guard let directory = opendir(path) else { return nil }
    defer { closedir(directory) }
    while let entry = readdir(directory) {
      let name = withUnsafeBytes(of: &entry.pointee.d_name) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
      if name.lowercased().isExactly(lowercased) { return name }
    }
    return nil
  }

  /// Returns the zone's offset east of UTC, in seconds.
  func offset(at time: Int64) -> Int64 { zone.map { hero_utc_offset($0, time) } ?? 0 }

  /// When an expression fires next, in seconds since 1970 UTC.
  ///
  /// A time that the clock skips fires at the first instant after the jump. A time that repeats fires only the first
  /// time. Expressions that follow real time are exempt from both rules: for them, a skipped time does not fire, and a
  /// repeated time fires twice.
  func next(_ cron: CronExpression, after time: Int64) -> Int64? {
    // The UTC offsets a day earlier and a day later differ if the clock changes nearby.
    let (before, after) = (offset(at: time - 86_400), offset(at: time + 86_400))
    // Search in local time, from the earliest local time that `time` can have under these offsets. Near a clock change,
    // a later local time may be an earlier instant, so go on until no further match can precede `best`.
    var wall = time + min(before, after, offset(at: time)) - 1
    var best: Int64?
    while let next = cron.next(after: wall) {
      if let best, next - max(before, after) > best { break }
      for instant in instants(next, followsRealTime: cron.followsRealTime)
      where instant > time && instant < best ?? .max {
        best = instant
      }
      wall = next
      // Every match may fall into a skipped hour, as with `* 2 * 3 0L` in Berlin.
      if best == nil, wall - time > Self.searchedSeconds { break }
      // Leave a skipped hour in one step.
      if cron.followsRealTime, instants(wall, followsRealTime: true).isEmpty {
        let jump = transition(before: wall - offset(at: wall - 86_400))
        wall = max(wall, jump + offset(at: jump) - 1)
      }
      // With no offset change nearby, the first match is the earliest.
      if best != nil, before == after { break }
    }
    return best
  }

  /// Returns the UTC instants at which a matching wall-clock time fires.
  private func instants(_ wall: Int64, followsRealTime: Bool) -> [Int64] {
    let offsets = Set([offset(at: wall - 86_400), offset(at: wall + 86_400)])
    let found = offsets.map { wall - $0 }.filter { offset(at: $0) == wall - $0 }.sorted()
    if !found.isEmpty { return followsRealTime ? found : [found[0]] }
    return followsRealTime ? [] : [transition(before: wall - offsets.min()!)]
  }

  /// Returns the instant at which the offset in effect at `time` began.
  private func transition(before time: Int64) -> Int64 {
    // Binary search over the preceding two days.
    var (low, high) = (time - 172_800, time)
    let offset = offset(at: time)
    while high - low > 1 {
      let middle = (low + high) / 2
      if self.offset(at: middle) == offset { high = middle } else { low = middle }
    }
    return high
  }
}
