import Glibc
import JSONRPC
import JobModel
import Shell

/// The time that a run stands for, on the clock of its schedule's zone.
package struct ScheduledTime: Sendable {
  package static let variable = VariableName(trusted: "HERO_SCHEDULED_AT")
  package static let dateVariable = VariableName(trusted: "HERO_DATE")

  /// Seconds since 1970 UTC.
  private let time: Int64
  /// East of UTC. RFC 3339 has no seconds in an offset.
  private let offsetMinutes: Int64

  /// - Parameter offset: seconds east of UTC.
  package init(_ time: Int64, offset: Int64) { (self.time, offsetMinutes) = (time, offset / 60) }

  private var localSeconds: Int64 { time + offsetMinutes * 60 }

  /// Days since 1970-01-01.
  var day: Int64 { CivilTime(seconds: localSeconds).day }

  /// RFC 3339, with a numeric offset even for UTC, which every parser takes.
  package var text: String {
    let clock = "\(Timestamp(milliseconds: localSeconds * 1000))".prefix(19)
    let offset = "\(Timestamp(milliseconds: abs(offsetMinutes) * 60_000))".dropFirst(11).prefix(5)
    return "\(clock)\(offsetMinutes < 0 ? "-" : "+")\(offset)"
  }

  package var date: String { String(text.prefix(10)) }
}

extension Schedule {
  package func scheduledTime(_ time: Int64) -> ScheduledTime {
    guard case .cron(_, let zone) = timing else { return ScheduledTime(time, offset: 0) }
    return ScheduledTime(time, offset: WallClock(zone)?.offset(at: time) ?? 0)
  }
}

extension Job {
  /// Returns the job with the variables of a time, unless it has its own of these names.
  func dated(_ time: ScheduledTime?) -> Job {
    guard let time else { return self }
    let added = [ScheduledTime.variable: time.text, ScheduledTime.dateVariable: time.date]
    let secrets = attachments.secretEnvironment
    return with(environment: environment.merging(added.filter { secrets[$0.key] == nil }) { own, _ in own })
  }

  package var undated: Job {
    with(environment: environment.filter { $0.key != ScheduledTime.variable && $0.key != ScheduledTime.dateVariable })
  }

  /// The variables of a template's run, if this is its closing job or its only one.
  package var parameters: [VariableName: String] {
    runMark == nil || runMark?.role == .step ? [:] : undated.environment
  }
}

extension Template {
  /// Returns a variable of the scheduled time that a script expands, and that would be empty in a run without one.
  func findDatedVariable() -> String? {
    let jobs =
      switch work {
      case .job(let fields): [fields]
      case .steps(let steps): steps.map(\.fields)
      }
    for job in jobs where job["executor"] == nil || job["executor"] == "shell" {
      guard let text = job["payload"]?.stringValue else { continue }
      let script = text.utf8
      for name in [ScheduledTime.dateVariable, ScheduledTime.variable].map(\.rawValue) where strstr(text, name) != nil {
        let uses = script.ranges(of: "$\(name)".utf8).contains { script[$0.upperBound...].first?.isNameByte != true }
        guard uses || script.contains("${\(name)}".utf8),
          // The script may have a default or a test of its own.
          !["=", ":-", ":=", "-", "+", ":+"].contains(where: {
            script.contains("\($0 == "=" ? "" : "{")\(name)\($0)".utf8)
          }),
          !parameters.contains(where: { $0.name == name }), job["env_vars"]?[name] == nil,
          job["secret_env"]?[name] == nil
        else { continue }
        return name
      }
    }
    return nil
  }
}

extension Params {
  func scheduledTime(_ name: String) throws(JSONRPCError) -> ScheduledTime? {
    guard let time = try time(name), let offset = TimeText.offset(in: try string(name)) else { return nil }
    guard time.milliseconds >= 0, Schedule.dates.contains(time.milliseconds / 1000 + 86_400) else {
      throw invalid(name, expected: "a time in the years 1970 to 9998")
    }
    return ScheduledTime(time.milliseconds / 1000, offset: offset)
  }
}
