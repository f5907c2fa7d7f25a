import Gossip
import JSONRPC
import JobModel

extension ScheduleWriter {
  /// Stores a backfill, unless the schedule has an unfinished one.
  package func start(_ backfill: Backfill, of name: ScheduleName) async throws {
    try await records.require(.backfills, of: host)
    try await records.change(.backfill, name.rawValue) { (_, _) throws(JSONRPCError) in
      guard let present = host.schedules.notes(of: name).backfill, !present.isOver else {
        return .set(body: backfill.wireBytes)
      }
      if present.state == .running, present.backfill.terms == backfill.terms { return nil }
      throw present.conflict(of: name)
    }
  }

  /// Lets a backfill start no further runs, and ends the report of its failures.
  package func cancelBackfill(of name: ScheduleName) async throws(JSONRPCError) {
    try await records.change(.backfill, name.rawValue) { (_, _) throws(JSONRPCError) in
      guard let present = host.schedules.notes(of: name).backfill else {
        throw .wrongState("Schedule \"\(name)\" has no backfill", data: ["schedule": .string(name.rawValue)])
      }
      guard present.state == .running || present.state == .failed else { return nil }
      var backfill = present.backfill
      backfill.isCancelled = true
      return .set(body: backfill.wireBytes)
    }
  }
}

extension Backfill.Terms {
  package var dates: (from: String, to: String) {
    (ScheduledTime(firstDay * 86_400, offset: 0).date, ScheduledTime(lastDay * 86_400, offset: 0).date)
  }

  /// Parses the fields of `schedule.backfill`.
  package init(_ params: Params) throws(JSONRPCError) {
    func day(_ name: String) throws(JSONRPCError) -> Int64 {
      guard let day = TimeText.day(try params.string(name)), day >= 0 else {
        throw params.invalid(name, expected: "a date from 1970 on, such as 2027-01-05", text: try params.string(name))
      }
      return day
    }
    self.init(
      firstDay: try day("from"), lastDay: try day("to"),
      parallel: try params.optionalInt("parallel", in: Self.parallelism) ?? 1,
      reruns: try params.bool("rerun", default: false))
    guard firstDay <= lastDay else {
      throw .invalidField(params.field("to"), "is before the first date, \(dates.from)")
    }
  }
}

extension BackfillStatus {
  /// The error for another backfill while this one is unfinished.
  package func conflict(of name: ScheduleName) -> JSONRPCError {
    let (terms, dates) = (backfill.terms, backfill.terms.dates)
    let settings = "\(dates.from) to \(dates.to), \(terms.parallel) at a time\(terms.reruns ? ", with rerun" : "")"
    let remedy = state == .running ? "wait for it, or cancel it" : "it is cancelled, so wait for its last runs"
    return .conflict(
      "Schedule \"\(name)\" has an unfinished backfill (\(settings)); \(remedy)",
      data: ["schedule": .string(name.rawValue)])
  }
}
