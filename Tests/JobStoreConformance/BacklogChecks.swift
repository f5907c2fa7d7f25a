import ExactText
import JobModel
import Testing

// The pages in which a queue reads a long backlog, and the counts of what it has not read.

private let runner = RunnerName(trusted: "a")

private func page(_ query: BacklogQuery, of store: any JobStore) async throws -> (ids: [String], BacklogPage) {
  let page = try #require(try await store.backlog([runner: query], limit: 3)[runner])
  return (page.jobs.map(\.id.rawValue), page)
}

private func blocked(_ query: BlockedJobQuery, of store: any JobStore) async throws -> [String] {
  try await store.blockedJobs(of: runner, query, limit: 3).map(\.id.rawValue)
}

extension StoreCheck {
  static let backlogs = [
    StoreCheck("delayed jobs are read by time, and by position once they are due") { under in
      let store = under.store
      for (number, time) in [Int64(900), 100, 500, 400, 600, 600, 600, 600, nil, 200].enumerated() {
        var record = JobRecord.queued(.sample("\(number)", runner: "a"))
        record.notBefore = time.map { .at($0) }
        _ = try await store.create(record)
      }
      // The jobs that are due at 600 do not all fit, so none of them is read.
      let (ids, first) = try await page(.first(now: .at(200)), of: store)
      #expect(ids == ["3", "2", "1", "8", "9"] && first.delayedFrom == .at(600))
      let (flood, same) = try await page(.delayed(from: .at(600)), of: store)
      #expect(flood.isEmpty && same.delayedFrom == .at(600))
      let (last, end) = try await page(.delayed(from: .at(601)), of: store)
      #expect(last == ["0"] && end.delayedFrom == nil)
      #expect(try await page(.next(after: [0: .min], delayedFrom: .at(500)), of: store).ids == ["1", "3", "8"])
      #expect(try await page(.next(after: [0: .min], delayedFrom: nil), of: store).ids == ["0", "1", "2"])
    },
    StoreCheck("blocked jobs are in no page of the backlog, and are read by position") { under in
      let store = under.store
      for number in 0..<8 {
        var options = JobOptions()
        options.after = [JobID(trusted: "x")]
        if number.isMultiple(of: 2) { options.startBefore = .at(9000) }
        var record = JobRecord.queued(.sample("\(number)", runner: "a", options: options))
        record.notBefore = number < 2 ? .at(700) : nil
        _ = try await store.create(record)
      }
      let (ids, first) = try await page(.first(now: .at(0)), of: store)
      let last = try #require(try await store.record(JobID(trusted: "7")).position)
      #expect(ids.isEmpty && first.lastBlocked == last)
      #expect(try await page(.next(after: [0: .min], delayedFrom: nil), of: store).ids.isEmpty)
      #expect(try await page(.delayed(from: .at(0)), of: store).ids.isEmpty)
      #expect(try await page(.expired(at: .at(9000)), of: store).ids.count == 3)
      #expect(try await store.countWaiting(of: [runner], before: .max, priority: 0, atMost: 99) == 0)
      #expect(try await blocked(.after(.min), of: store) == ["0", "1", "2"])
      let position = try #require(try await store.record(JobID(trusted: "5")).position)
      #expect(try await blocked(.after(position), of: store) == ["6", "7"])
    },
    StoreCheck("blocked jobs are found by their first unmet dependency") { under in
      let store = under.store
      let (x, y, odd) = (JobID(trusted: "x"), JobID(trusted: "xy"), JobID(trusted: "x,é %"))
      for (number, after) in [[x], [x, y], [y, x], [odd, x], [x], [y, odd, x], [x], [x], [x]].enumerated() {
        var options = JobOptions()
        options.after = after
        // Other options precede and follow that one.
        if number.isMultiple(of: 2) { (options.priority, options.onFailure) = (1, .run) }
        _ = try await store.create(.queued(.sample("\(number)", runner: number == 8 ? "b" : "a", options: options)))
      }
      #expect(try await blocked(.dependents([x: .min]), of: store) == ["0", "1", "4"])
      let position = try #require(try await store.record(JobID(trusted: "4")).position)
      #expect(try await blocked(.dependents([x: position, y: .min]), of: store).sorted() == ["2", "5", "6", "7"])
      _ = try await store.transition(JobID(trusted: "5"), .narrowDependencies(to: [odd, x], at: .at(1)))
      _ = try await store.transition(JobID(trusted: "2"), .narrowDependencies(to: [], at: .at(1)))
      #expect(try await blocked(.dependents([odd: .min, y: .min]), of: store) == ["3", "5"])
    },
    StoreCheck("a job waits only for its unmet dependencies, is paged once it has none, and a retry resets them") {
      under in
      let (x, y) = (JobID(trusted: "x"), JobID(trusted: "y"))
      var options = JobOptions()
      options.after = [x, y]
      for number in 0..<6 {
        var record = JobRecord.queued(.sample("\(number)", runner: "a", options: options))
        // As an import or a transfer creates it.
        if number == 0 { record.unmetDependencies = [] }
        _ = try await under.store.create(record)
        guard number > 0 else { continue }
        _ = try await under.store.transition(record.id, .narrowDependencies(to: number == 5 ? [y] : [], at: .at(1)))
      }
      let store = try await under.reopen()
      let (ids, first) = try await page(.first(now: .at(2)), of: store)
      #expect(ids == ["0", "1", "2"] && first.jobs.allSatisfy { $0.timing.value == nil })
      #expect(try await store.blockedJobs(of: runner, .after(.min), limit: 9).map(\.timing.value?.after) == [[y]])
      #expect(try await page(.next(after: first.ends, delayedFrom: nil), of: store).ids == ["3", "4"])

      let id = JobID(trusted: "1")
      _ = try await store.transition(id, .start(at: .at(3)))
      #expect(try await store.transition(id, .requeue(at: .at(4))).unmetDependencies == [])
      _ = try await store.transition(id, .failed(at: .at(5)))
      _ = try await store.transition(id, .retry(at: .at(6)))
      let retried = try await store.blockedJobs(of: runner, .after(.min), limit: 9).first { $0.id == id }
      #expect(retried?.timing.value?.after == [x, y])
    },
    StoreCheck("the write that admits a member stores its item, and a later one replaces it") { under in
      var options = JobOptions()
      options.after = [JobID(trusted: "list")]
      options.branch.itemFrom = Branch.ItemSource(list: options.after[0], index: 2, maximum: 9)
      let job = Job.sample("member", runner: "a", options: options)
      var store = under.store
      _ = try await store.create(.queued(job))
      for (text, count) in [("a item=b, 100% é'\\1", 3), ("", 2)] {
        _ = try await store.transition(
          job.id, .narrowDependencies(to: [], item: ListItem(text, of: count), at: .at(1)))
        store = try await under.reopen()
        let stored = try await store.record(job.id).job
        #expect(stored == job && stored.branch?.item == ExactText(text) && stored.options?.arraySize == Int32(count))
        _ = try await store.transition(job.id, .failed(at: .at(2)))
        _ = try await store.transition(job.id, .retry(at: .at(3)))
      }
    },
    StoreCheck("jobs with a start deadline are paged, and are found by that time once it has passed") { under in
      let store = under.store
      for (number, time) in [Int64(900), nil, 500, 400, 100, 600, 600, 50].enumerated() {
        var options = JobOptions()
        (options.startBefore, options.runAt) = (time.map { .at($0) }, number == 4 ? .at(10) : nil)
        _ = try await store.create(.queued(.sample("\(number)", runner: "a", options: options)))
      }
      _ = try await store.transition(JobID(trusted: "7"), .start(at: .at(1)))
      let (ids, first) = try await page(.first(now: .at(0)), of: store)
      #expect(ids == ["0", "1", "2"] && first.nextDeadline == .at(100))
      let (few, early) = try await page(.expired(at: .at(400)), of: store)
      #expect(few == ["4", "3"] && early.nextDeadline == .at(500))
      // More have expired than fit, so the next deadline has passed too.
      let (many, full) = try await page(.expired(at: .at(1000)), of: store)
      #expect(many == ["4", "3", "2"] && full.nextDeadline == .at(500))
      for id in many + ["5", "6"] { try await store.delete(JobID(trusted: id)) }
      let (rest, last) = try await page(.expired(at: .at(1000)), of: store)
      #expect(rest == ["0"] && last.nextDeadline == nil)
    },
    StoreCheck("a key that looks like another option neither sets a priority nor blocks a job") { under in
      let store = under.store
      let text = ExactText("x priority=7 after=y start_before=1")
      for number in 0..<12 {
        var options = JobOptions()
        options.priority = [-100, 0, 100][number % 3]
        options.limit = ConcurrencyLimit(key: text, concurrency: 1)
        if number < 6 { options.unique = UniqueKey(key: text) }
        _ = try await store.create(.queued(.sample("\(number)", runner: "a", options: options)))
      }
      let (ids, first) = try await page(.first(now: .at(0)), of: store)
      #expect(
        ids.sorted() == ["0", "1", "2"] && first.ends.keys.sorted() == [-100, 0, 100] && first.nextDeadline == nil)
      #expect(first.lastBlocked == nil)
      #expect(
        try await page(.next(after: [100: first.ends[100]!], delayedFrom: nil), of: store).ids == ["5", "8", "11"])
    },
    StoreCheck("waiting jobs are counted, all of them or those ahead of one") { under in
      let (store, other) = (under.store, RunnerName(trusted: "b"))
      var positions: [Int64] = []
      for number in 0..<12 {
        var options = JobOptions()
        options.priority = number >= 9 ? 3 : 0
        let job = Job.sample("\(number)", runner: number.isMultiple(of: 2) ? "a" : "b", options: options)
        positions.append(try #require(try await store.make(job, .queued).position))
      }
      #expect(try await store.countWaiting(of: [runner, other]) == 12)
      _ = try await store.transition(JobID(trusted: "0"), .start(at: .at(1)))
      #expect(try await store.countWaiting(of: [runner, other]) == 11)
      #expect(try await store.countWaiting(of: [runner]) == 5)
      // Jobs 2 and 4, and the urgent job 10.
      #expect(try await store.countWaiting(of: [runner], before: positions[6], priority: 0, atMost: 99) == 3)
      #expect(try await store.countWaiting(of: [runner, other], before: positions[11], priority: 3, atMost: 99) == 2)
      #expect(try await store.countWaiting(of: [runner, other], before: .max, priority: 0, atMost: 7) == 7)
    },
  ]
}
