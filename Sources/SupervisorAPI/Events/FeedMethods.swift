import Catalog
import JSONRPC
import Supervisor
import Synchronization
import TLS

// Subscriptions over WebSocket: `events.subscribe`, `job.subscribe`, `cluster.subscribe`.

extension SupervisorAPI {
  var feedMethods: [String: Method<APICall>] {
    // The key check that `Subscriptions.methods` runs first, so that an unauthorized caller does not even learn
    // that a subscription needs a WebSocket. The closures below check the key again only to get its `Grant`; they pass
    // `isNew: false` so that the call counts once against the rate limit.
    let admit: @Sendable (Params, APICall, Bool) throws(JSONRPCError) -> Void = {
      (params, call, isNew) throws(JSONRPCError) in
      _ = try authenticator.admit(params, call, isNew: isNew)
    }
    let events = Subscriptions.methods("events", event: "events.event", parameters: ["params"], admit: admit) {
      (params, call) async throws(JSONRPCError) in
      let grant = try authenticator.admit(params, call, isNew: false)
      try params.refuseOthers(than: ["secret", "after", "kinds", "job", "runner", "caller_id"])
      let feed = EventFeed(registry, try params.eventFilter(grant), after: try params.cursor("after"))
      try await feed.begin()
      return { () async throws(JSONRPCError) in try await feed.next() }
    }
    let job = Subscriptions.methods("job", event: "job.event", parameters: ["job_id"], admit: admit) {
      (params, call) async throws(JSONRPCError) in
      let grant = try authenticator.admit(params, call, isNew: false)
      let id: JobID = try params.name("job_id")
      let feed = try await mapErrors { () async throws(SupervisorError) in
        try await JobFeed(registry, id, of: grant.jobs)
      }
      let outputs = PendingOutput(job: id)
      return { () async throws(JSONRPCError) in
        if let event = outputs.next() { return event }
        while let update = try await mapErrors({ () async throws(SupervisorError) in try await feed.next() }) {
          switch update {
          case .event(let event): return .event(event)
          case .output(let part): if let event = outputs.next(adding: part) { return event }
          }
        }
        return nil
      }
    }
    let cluster = Subscriptions.methods("cluster", event: "cluster.event", admit: admit) {
      (_, _) async throws(JSONRPCError) in
      let feed = ClusterFeed(registry)
      return { () async throws(JSONRPCError) in await feed.next().map(JSON.change) }
    }
    return events.merging(job) { $1 }.merging(cluster) { $1 }
  }
}

/// Yields the events after a cursor. The last event of each page carries a cursor for resuming on any node.
private actor EventFeed {
  private let registry: RunnerRegistry
  nonisolated var unownedExecutor: UnownedSerialExecutor { registry.unownedExecutor }
  private let filter: EventFilter
  private var cursor: String?
  private var events: [JSON] = []
  /// The nodes whose events were missing from a page since the last event.
  private var gaps: Set<NodeName> = []

  init(_ registry: RunnerRegistry, _ filter: EventFilter, after cursor: String?) {
    self.registry = registry
    self.filter = filter
    self.cursor = cursor
  }

  /// Starts at the current end of the log if no cursor was given.
  func begin() async throws(JSONRPCError) {
    if cursor == nil { cursor = try await page(waiting: .zero, limit: 1).cursor }
  }

  func next() async throws(JSONRPCError) -> JSON? {
    while events.isEmpty {
      if Task.isCancelled { return nil }
      let page = try await page(waiting: .seconds(600), limit: 100)
      cursor = page.cursor
      gaps.formUnion(page.missing)
      events = page.events.map(JSON.event)
      guard case .object(var last)? = events.popLast() else { continue }
      last["cursor"] = .string(page.cursor)
      if !gaps.isEmpty { last["gaps"] = .nodeNames(exchange(&gaps, with: [])) }
      events.append(.object(last))
    }
    return events.removeFirst()
  }

  private func page(waiting time: Duration, limit: Int) async throws(JSONRPCError) -> EventPage {
    let page = try await mapEventErrors { () async throws(SupervisorError) in
      // The first call only gets a cursor. With the filter it would search the whole log for a match.
      try await registry.eventLogs.events(
        after: cursor, cursor == nil ? EventFilter() : filter, limit: limit, waiting: time)
    }
    // `oldest` is set only if events after the cursor were already purged.
    if let oldest = page.oldest { throw .cursorExpired(oldest) }
    return page
  }
}

/// Buffers a chunk of job output as one event per stream.
private final class PendingOutput: Sendable {
  private let job: JobID
  private let events = Mutex<[JSON]>([])

  init(job: JobID) { self.job = job }

  func next() -> JSON? {
    events.withLock { events -> JSON? in
      if events.isEmpty { return .none }
      return events.removeFirst()
    }
  }

  func next(adding part: OutputPart) -> JSON? {
    events.withLock { events in
      for (name, stream) in [("stdout", part.stdout), ("stderr", part.stderr)] where !stream.bytes.isEmpty {
        let text = String(validating: stream.bytes, as: UTF8.self)
        events.append([
          "event": "job.output", "at": .time(.now), "job": .string(job.rawValue), "stream": .string(name),
          "data": .string(text ?? Base64.encode(stream.bytes)),
          "encoding": text == nil ? "base64" : "utf-8", "offset": .int(Int64(stream.offset)),
          "attempt": .int(Int64(part.attempt)),
        ])
      }
    }
    return next()
  }
}

extension JSONRPCError {
  /// The error for a cursor so old that events after it have been purged.
  /// - Parameter cursor: the oldest cursor from which the client can resume.
  static func cursorExpired(_ cursor: String) -> JSONRPCError {
    .wrongState("Events after this cursor are no longer retained", data: ["oldest": .string(cursor)])
  }
}

extension JSON {
  fileprivate static func change(_ change: ClusterChange) -> JSON {
    var object: JSONObject = ["event": .string(change.kind.rawValue), "at": .time(.now)]
    if let node = change.node { object["node"] = .string(node.rawValue) }
    if let runner = change.runner { object["runner"] = .string(runner.rawValue) }
    if let schedule = change.schedule { object["schedule"] = .string(schedule.rawValue) }
    if let reason = change.reason { object["reason"] = .string(reason) }
    if let former = change.former { object["from"] = .string(former.rawValue) }
    return .object(object)
  }
}
