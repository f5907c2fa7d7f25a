import EventLoop

extension LocalJobs {
  /// A long poll that is woken returns its progress once it has passed this many positions without a match: half the
  /// smallest `retention.events`. `EventLogTail` wakes it in time.
  private static var longestSilentScan: Int64 { 500 }

  /// Reads a page of an event log. Waits for an event that matches, if there is none yet.
  func log(_ request: LogRequest) async throws(SupervisorError) -> LogPage {
    let deadline = ContinuousClock.now + .milliseconds(request.waitMilliseconds)
    var place = request.place
    let watch = await tail.watch(request.filter)
    defer { tail.remove(watch) }
    while true {
      let from = place
      let page = try await mappingStoreErrors(
        await core.store.log(of: request.node, from: from, limit: request.limit, matching: request.filter)
      ).only(request.filter)
      let remaining = ContinuousClock.now.duration(to: deadline)
      // `oldest` is set if requested events were pruned, which the caller must learn at once.
      if !page.events.isEmpty || page.oldest != nil || remaining <= .zero && !page.isFull || Task.isCancelled {
        return page
      }
      // A long poll that is cancelled reports no position. So report progress before retention can overtake the
      // caller's position, which would expire its cursor although it has missed nothing.
      if request.waitMilliseconds > 0, case .after(let start) = request.place,
        page.last - Self.longestSilentScan >= start
      {
        return page
      }
      let quietUpTo = page.isFull ? nil : await tail.wait(for: watch, atMost: remaining)
      // The tail follows only this node's log.
      place = .after(request.node == node ? max(page.last, quietUpTo ?? 0) : page.last)
    }
  }
}
