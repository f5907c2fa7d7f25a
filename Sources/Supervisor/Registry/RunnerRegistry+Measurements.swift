extension RunnerRegistry {
  /// The metrics of this node's jobs.
  public nonisolated var measurements: JobMeasurements { context.measurements }

  /// How many runners of the cluster are paused.
  public nonisolated var pausedRunners: Int { context.overrides.all.values.count(where: \.isPaused) }

  /// Returns the earliest creation time among the head jobs of this node's queues; `nil` if no job waits.
  /// Paused queues do not count.
  public func oldestQueuedJob() async -> Timestamp? {
    var oldest: Timestamp?
    if context.overrides.isHeld { return nil }
    let runners = await Array(local.runners.values)
    let active = Set(runners.filter { !context.overrides[$0.name].isPaused }.map(\.queue.name))
    for queue in await Array(local.queues.values) where active.contains(queue.name) {
      guard let time = await queue.waitingSince() else { continue }
      oldest = min(oldest ?? time, time)
    }
    return oldest
  }

  /// Returns the last hour's job statistics of one node, or of the whole cluster if `target` is `nil`.
  /// - Returns: an entry for each minute from the first with activity to the current one, and the unreachable nodes.
  public func history(of target: NodeName?) async throws(SupervisorError) -> (
    minutes: [JobMinute], unreachable: [NodeName]
  ) {
    let now = Timestamp.now
    let answers: Router.Answers<[JobMinute]>
    if let target {
      try view.requirePresent(target)
      answers = Router.Answers(values: [
        try await router.ask(target, "history of node \(target)") { try await $0.history() }
      ])
    } else {
      answers = await router.askMembers { try await $0.history() }
    }
    let last = HourlyJobStatistics.minute(of: now)
    var minutes = (last - HourlyJobStatistics.minutes + 1...last).map { JobMinute($0) }
    for minute in answers.values.joined() {
      // The clock of another node may be a minute ahead.
      let index = min(minute.minute, last) - minutes[0].minute
      if minutes.indices.contains(index) { minutes[index] = minutes[index] + minute }
    }
    let leadingIdleMinutes = minutes.prefix { $0 == JobMinute($0.minute) }.count
    return (Array(minutes.dropFirst(min(leadingIdleMinutes, minutes.count - 1))), answers.unreachable)
  }
}
