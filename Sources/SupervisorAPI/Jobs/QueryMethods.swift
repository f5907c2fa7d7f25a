import ExactText
import JSONRPC
import Supervisor

// Lists of jobs: `jobs.list`, and `jobs.query` with filters and pages.

extension SupervisorAPI {
  var queryMethods: [String: Method<APICall>] {
    [
      "jobs.list": Method(
        byName: ["secret"], tooBigHint: "use jobs.query, which filters and pages",
        opener: { (params, call) async throws(JSONRPCError) -> Answer.Pieces in
          let grant = try authenticator.admit(params, call)
          let listing = try JobListing(registry, call, of: grant)
          return { () async throws(JSONRPCError) -> [UInt8]? in try await listing.next() }
        }),
      "jobs.query": Method(parameters: ["params"], tooBigHint: "request fewer fields") {
        (params, call, bytes) async throws(JSONRPCError) in
        let grant = try await authenticator.admit(params, call).listing(
          params, in: registry)
        let (query, view) = try params.jobQuery(grant, maximumBytes: maximumResponseBytes / 2)
        let selection = Selection(
          search: try params.jobSearch(grant), includesUnused: try params.bool("unused", default: false))
        if params.optional("view") == nil, params.optional("fields") == nil,
          try await writeFullJobsIfAllFit(query, selection, call, into: &bytes)
        {
          return
        }
        try await withPage(query, selection, call) { write($0, view, into: &bytes) }
      },
    ]
  }

  /// The filters that no store applies.
  private struct Selection {
    let search: JobSearch?
    let includesUnused: Bool
  }

  /// Reads a page, and keeps its memory reserved while `body` runs.
  private func withPage(_ query: JobQuery, _ selection: Selection, _ call: APICall, _ body: (JobListPage) -> Void)
    async throws(JSONRPCError)
  {
    try call.reserve(query.maximumBytes)
    defer { call.release(query.maximumBytes) }
    let page = try await mapErrors { () async throws(SupervisorError) in
      if let search = selection.search {
        return try await search.page(query, from: registry.lists, withUnused: selection.includesUnused)
      }
      return try await selection.includesUnused ? registry.lists.query(query) : registry.lists.queryUsed(query)
    }
    let excess = try call.reserveExcess(of: page, over: query.maximumBytes)
    defer { call.release(excess) }
    call.add(unreachable: page.unreachable)
    body(page)
  }

  /// Writes a whole page of full jobs, reading it in chunks.
  /// - Returns: `false`, with `bytes` unchanged, if the page exceeds the response limit or the free memory budget.
  private func writeFullJobsIfAllFit(
    _ query: JobQuery, _ selection: Selection, _ call: APICall, into bytes: inout [UInt8]
  )
    async throws(JSONRPCError) -> Bool
  {
    var rest = query
    (rest.parts, rest.maximumBytes) = (.all, max(query.maximumBytes, min(JobListing.pageBytes, maximumResponseBytes)))
    let start = bytes.count
    var (reserved, fits, omitsUnused) = (0, false, false)
    var unreachable: [NodeName] = []
    defer {
      call.release(reserved)
      if !fits { bytes.removeSubrange(start...) }
    }
    bytes.append(contentsOf: Self.pageHead.utf8)
    do throws(JSONRPCError) {
      repeat {
        try call.reserve(bytes.count - start - reserved)
        reserved = bytes.count - start
        try await withPage(rest, selection, call) { page in
          for record in page.jobs where bytes.count < maximumResponseBytes {
            if rest.limit < query.limit { bytes.append(UInt8(ascii: ",")) }
            JobView.full.write(record, into: &bytes)
            rest.limit -= 1
          }
          if page.jobs.isEmpty || selection.search != nil { rest.limit = 0 }
          omitsUnused = omitsUnused || page.omitsUnused
          rest.cursor = page.next
          unreachable += page.unreachable
        }
      } while rest.limit > 0 && rest.cursor != nil && bytes.count < maximumResponseBytes
    } catch {
      guard error == .budgetExhausted else { throw error }
      return false
    }
    bytes.append(contentsOf: Self.pageTail(next: rest.cursor, .full, lacking: unreachable, omitsUnused: omitsUnused))
    fits = bytes.count < maximumResponseBytes
    return fits
  }

  private static let pageHead = #"{"jobs":["#

  private static func pageTail(next: String?, _ view: JobView, lacking nodes: [NodeName], omitsUnused: Bool) -> [UInt8]
  {
    var mark = nodes.isEmpty ? "" : #","unreachable":\#(JSON.nodeNames(nodes).text)"#
    if omitsUnused { mark += #","omits_unused":true"# }
    return Array(#"],"next":\#((next.map(JSON.string) ?? .null).text),"view":"\#(view.name)"\#(mark)}"#.utf8)
  }

  /// Writes as many jobs of a page as fit in a response, and at least one. A job that is too big by itself is written
  /// without its large fields.
  private func write(_ page: JobListPage, _ view: JobView, into bytes: inout [UInt8]) {
    // Leave one byte for the response's closing brace.
    let limit = maximumResponseBytes - 1
    bytes.append(contentsOf: Self.pageHead.utf8)
    let start = bytes.count
    var jobEndOffsets: [Int] = []
    for record in page.jobs {
      if !jobEndOffsets.isEmpty { bytes.append(UInt8(ascii: ",")) }
      view.write(record, into: &bytes)
      jobEndOffsets.append(bytes.count)
      if bytes.count > limit { break }
    }
    // The closing part holds the cursor after the last job written, so its length depends on that job. Remove jobs from
    // the end until the closing part fits too.
    while true {
      let tail = Self.pageTail(
        next: page.cursor(after: jobEndOffsets.count), view, lacking: page.unreachable, omitsUnused: page.omitsUnused)
      if bytes.count + tail.count <= limit || jobEndOffsets.isEmpty { return bytes.append(contentsOf: tail) }
      jobEndOffsets.removeLast()
      bytes.removeSubrange((jobEndOffsets.last ?? start)...)
      if jobEndOffsets.isEmpty {
        view.writeShortened(page.jobs[0], into: &bytes)
        return bytes.append(contentsOf: tail)
      }
    }
  }
}

extension Params {
  fileprivate func jobQuery(_ grant: Grant, maximumBytes: Int) throws(JSONRPCError) -> (JobQuery, JobView) {
    // A filter with a misspelled name would match everything.
    let searches = ["search", "ran_on", "ended_from", "collapse"]
    try refuseOthers(than: Self.jobFilters + ["secret", "cursor", "limit", "view", "fields", "unused"] + searches)
    let view = try jobView()
    let limit = Int(try int("limit", in: 1...1000, default: 100))
    // Memory is reserved before reading. Most jobs are under 4 KiB; a page with payloads or outputs ends when it fills
    // its reservation.
    let isSearch = searches.contains { optional($0) != nil }
    let least = isSearch ? JobSearch.pageBytes : view.parts.isEmpty ? 0 : JobListing.pageBytes
    let reservation = max(limit * 4096, least)
    var query = try jobFilter(grant)
    (query.limit, query.maximumBytes, query.parts) = (limit, min(maximumBytes, reservation), view.parts)
    query.cursor = try cursor("cursor")
    return (query, view)
  }

  /// Parses `search`, `ran_on`, `ended_from` and `collapse`; returns `nil` if neither they nor the key call for filtering.
  func jobSearch(_ grant: Grant) throws(JSONRPCError) -> JobSearch? {
    let text = try optionalString("search")
    let site: WorkerName? = try optionalName("ran_on")
    let end = try time("ended_from")
    let collapses = try bool("collapse", default: false)
    if text == nil, site == nil, end == nil, !collapses, grant.templates == nil { return nil }
    if let text, !(1...1024).contains(text.utf8.count) { throw invalid("search", expected: "1 to 1024 bytes of text") }
    return JobSearch(text: text, site: site, endedFrom: end, collapses: collapses, scope: grant.jobs)
  }

  /// The names of the filter fields.
  static let jobFilters = [
    "runner", "status", "caller_id", "context_id", "created_from", "created_before", "min_attempts",
  ]

  /// Parses the filter fields into a query restricted to the runners that the key may see.
  func jobFilter(_ grant: Grant) throws(JSONRPCError) -> JobQuery {
    var query = JobQuery()
    query.runner = try optionalName("runner")
    if let runner = query.runner { try grant.require(runner) }
    query.runners = grant.runners
    query.status = try choice("status")
    query.callerID = try optionalString("caller_id")
    query.contextID = try optionalString("context_id")
    query.createdFrom = try time("created_from")
    query.createdBefore = try time("created_before")
    if let attempts = try optionalInt("min_attempts", in: 1...1_000_000) { query.minimumAttempts = attempts }
    return query
  }
}
