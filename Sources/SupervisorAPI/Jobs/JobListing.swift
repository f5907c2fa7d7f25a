import JSONRPC
import Supervisor

/// Streams the result of `jobs.list` page by page, so that the node holds only one page however long the list is.
///
/// The members that supply the first page supply all later ones. If one is lost midway, the response is aborted, so
/// that the client cannot mistake a partial list for a complete one.
actor JobListing {
  /// The size limit of a page, across all members. A larger job gets a page of its own.
  static let pageBytes = 256 * 1024

  private let registry: RunnerRegistry
  private let call: APICall
  private var query: JobQuery
  /// The members that supply the list; `nil` until the first page.
  private var nodes: [NodeName]?
  /// The byte to write before the next job: "[" for the first, then ",".
  private var separator = UInt8(ascii: "[")
  private var isComplete = false

  /// - Throws: -32009 (unavailable) if the memory for a page cannot be reserved.
  init(_ registry: RunnerRegistry, _ call: APICall, of grant: Grant) throws(JSONRPCError) {
    self.registry = registry
    self.call = call
    query = JobQuery(limit: 1000, maximumBytes: Self.pageBytes, parts: [.payload, .environment])
    query.runners = grant.runners
    // Released at the end of the list, or by the connection when the response ends.
    try call.reserve(Self.pageBytes)
  }

  /// The next piece of the list as JSON text; `nil` after the last.
  func next() async throws(JSONRPCError) -> [UInt8]? {
    guard !isComplete else { return nil }
    let (pageQuery, nodes) = (query, self.nodes)
    let page = try await mapErrors { () async throws(SupervisorError) in
      try await registry.lists.queryUsed(pageQuery, of: nodes)
    }
    if nodes == nil {
      call.add(unreachable: page.unreachable)
      self.nodes = page.nodes
    }
    let excess = try call.reserveExcess(of: page, over: Self.pageBytes)
    defer { call.release(excess) }
    var bytes: [UInt8] = []
    for record in page.jobs {
      bytes.append(separator)
      separator = UInt8(ascii: ",")
      JSON.job(record).write(into: &bytes)
    }
    query.cursor = page.next
    guard page.next == nil else { return bytes }
    if separator == UInt8(ascii: "[") { bytes.append(separator) }
    bytes.append(UInt8(ascii: "]"))
    isComplete = true
    call.release(Self.pageBytes)
    return bytes
  }
}

extension APICall {
  /// Reserves the bytes by which a page exceeds `reservation`, as it may because it holds at least one job of any size.
  /// - Returns: the number of bytes that the caller must release.
  /// - Throws: -32009 (unavailable) if the memory budget is exhausted.
  func reserveExcess(of page: JobListPage, over reservation: Int) throws(JSONRPCError) -> Int {
    let excess = max(0, page.jobs.reduce(0) { $0 + $1.approximateBytes } - reservation)
    try reserve(excess)
    return excess
  }
}
