import Cluster
import ExactText

// Lists of jobs of the whole cluster: pages of all nodes, merged by the time of creation, newest first.

extension RunnerRegistry {
  /// A page of jobs and the cursor for the next page.
  public struct Page: Sendable {
    /// The matching jobs, newest first.
    public let jobs: [JobRecord]
    /// The nodes that could not be queried, and whose jobs are therefore missing.
    public let unreachable: [NodeName]
    /// The nodes that this page and the following pages cover.
    public let nodes: [NodeName]
    fileprivate let positions: Positions
    fileprivate let isLast: Bool

    fileprivate enum Positions: Sendable {
      case ofStore([String])
      /// The cursor after each job, and the one at the end of the page.
      case ofCluster([ClusterCursor], end: ClusterCursor)
    }

    /// Returns the cursor that resumes after the first `count` jobs of this page; `nil` if nothing follows.
    public func cursor(after count: Int) -> String? {
      guard count < jobs.count || !isLast else { return nil }
      switch positions {
      case .ofStore(let positions): return count == 0 ? nil : positions[count - 1]
      case .ofCluster(let positions, let end): return count == jobs.count ? end.text : positions[count - 1].text
      }
    }

    /// The cursor of the next page; `nil` on the last.
    public var next: String? { cursor(after: jobs.count) }
  }

  /// Jobs that match, newest first.
  /// - Parameter nodes: the nodes to query, all of which must respond, so that later pages cover the same nodes as the
  ///   first. `nil` accepts whichever nodes respond.
  /// - Throws: `nodeNotReached` if one of `nodes` is unreachable.
  public func query(_ query: JobQuery, of nodes: [NodeName]? = nil) async throws(SupervisorError) -> Page {
    guard isClustered, context.shared == nil else {
      let page = try await ask(node, "") { try await $0.query(query) }
      return Page(
        jobs: page.jobs, unreachable: [], nodes: [node], positions: .ofStore(page.positions), isLast: page.isLast)
    }
    let positions = try ClusterCursor(query.cursor)
    // Take both lists at the same instant: a node that returns during the query is still missing from the page.
    let members = nodes ?? [node] + ownership.peers
    var unreachable = nodes == nil ? ownership.absent : []
    let asked = members.filter { !positions.isAtEnd($0) }
    let answers = await askEach(asked, query, positions)
    var pages: [NodeName: JobPage] = [:]
    for (node, answer) in answers {
      switch answer {
      case .success(let page): pages[node] = page
      case .failure(let error):
        if nodes != nil { throw error }
        unreachable.append(node)
      }
    }
    return Self.merge(
      pages, query, from: positions, nodes: members.filter { !unreachable.contains($0) },
      unreachable: unreachable.sorted())
  }

  private func askEach(
    _ nodes: [NodeName], _ query: JobQuery, _ positions: ClusterCursor
  ) async -> [(NodeName, Result<JobPage, SupervisorError>)] {
    await withTaskGroup(of: (NodeName, Result<JobPage, SupervisorError>).self) { group in
      for node in nodes {
        var part = query
        part.cursor = positions[node]
        // Split the caller's byte budget among the nodes.
        part.maximumBytes /= nodes.count
        let asked = part
        group.addTask {
          let answer: Result<JobPage, SupervisorError>
          do throws(SupervisorError) {
            answer = .success(try await self.ask(node, within: .seconds(5), "jobs", { try await $0.query(asked) }))
          } catch {
            answer = .failure(error)
          }
          return (node, answer)
        }
      }
      var answers: [(NodeName, Result<JobPage, SupervisorError>)] = []
      for await answer in group { answers.append(answer) }
      return answers
    }
  }

  /// Merges the nodes' pages into one, newest first. Stops when it exhausts the page of a node that has more jobs,
  /// because those may be newer than the other nodes' remaining jobs.
  private static func merge(
    _ pages: [NodeName: JobPage], _ query: JobQuery, from start: ClusterCursor, nodes: [NodeName],
    unreachable: [NodeName]
  ) -> Page {
    var position = start
    var positions: [ClusterCursor] = []
    var places = pages.mapValues { _ in 0 }
    var jobs: [JobRecord] = []
    var seen: Set<JobID> = []
    var bytes = 0
    func isBehind(_ a: NodeName, _ b: NodeName) -> Bool {
      let (first, second) = (pages[a]!.jobs[places[a]!], pages[b]!.jobs[places[b]!])
      return first.createdAt == second.createdAt ? a > b : first.createdAt < second.createdAt
    }
    for (node, page) in pages where page.jobs.isEmpty { position.end(node) }
    while jobs.count < query.limit, bytes <= query.maximumBytes || jobs.isEmpty {
      let open = places.keys.filter { places[$0]! < pages[$0]!.jobs.count }
      guard let next = open.max(by: isBehind), let page = pages[next] else { break }
      let place = places[next]!
      let record = page.jobs[place]
      places[next] = place + 1
      position[next] = page.positions[place]
      let isAtEnd = place + 1 == page.jobs.count
      if isAtEnd, page.isLast { position.end(next) }
      // A job on its way to a new owner may be at both for a moment.
      if seen.insert(record.job.id).inserted {
        jobs.append(record)
        positions.append(position)
        bytes += record.approximateBytes
      } else {
        positions[positions.count - 1] = position
      }
      if isAtEnd, !page.isLast { break }
    }
    return Page(
      jobs: jobs, unreachable: unreachable, nodes: nodes, positions: .ofCluster(positions, end: position),
      isLast: position.isComplete(pages.keys.sorted()))
  }
}

/// Where the next page of a list of the whole cluster begins: a position for each node that was asked.
struct ClusterCursor: Sendable {
  private var positions: [NodeName: String] = [:]
  /// For an event stream, the time at which the first page was read.
  var start: Timestamp?
  private static let end = "end"

  /// - Throws: `invalidCursor`.
  init(_ text: String?) throws(SupervisorError) {
    guard let text else { return }
    var bytes: [UInt8] = []
    var rest = text.utf8[...]
    while rest.count >= 2, let byte = UInt8(String(decoding: rest.prefix(2), as: UTF8.self), radix: 16) {
      bytes.append(byte)
      rest = rest.dropFirst(2)
    }
    guard rest.isEmpty, let words = try? [String](wireBytes: bytes), !words.isEmpty, words.count.isMultiple(of: 2)
    else {
      throw .store(.invalidCursor(text))
    }
    for place in stride(from: 0, to: words.count, by: 2) {
      if words[place].isEmpty, let milliseconds = Int64(words[place + 1]) {
        start = Timestamp(milliseconds: milliseconds)
        continue
      }
      guard let node = try? NodeName(words[place]) else { throw .store(.invalidCursor(text)) }
      positions[node] = words[place + 1]
    }
  }

  /// The encoded cursor. Hexadecimal, so that clients never need to escape it.
  var text: String {
    let words =
      (start.map { ["", "\($0.milliseconds)"] } ?? [])
      + positions.sorted { $0.key < $1.key }.flatMap { [$0.key.rawValue, $0.value] }
    return words.wireBytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
  }

  subscript(node: NodeName) -> String? {
    get { positions[node] }
    set { positions[node] = newValue }
  }

  // MARK: Positions in logs

  /// The read position in a node's log; 0 if unknown.
  func position(in node: NodeName) -> Int64 { positions[node].flatMap { Int64($0) } ?? 0 }

  /// Whether this cursor is at or past `other` in every log that `other` covers.
  func reaches(_ other: ClusterCursor) -> Bool {
    other.positions.keys.allSatisfy { positions[$0] != nil && position(in: $0) >= other.position(in: $0) }
  }

  /// Advances each position to that of `other`, where `other` is ahead.
  mutating func advance(to other: ClusterCursor) {
    for (node, position) in other.positions where other.position(in: node) > self.position(in: node) {
      positions[node] = position
    }
  }

  // MARK: Ends of lists

  mutating func end(_ node: NodeName) { positions[node] = Self.end }
  func isAtEnd(_ node: NodeName) -> Bool { positions[node]?.isExactly(Self.end) ?? false }
  func isComplete(_ nodes: [NodeName]) -> Bool { nodes.allSatisfy(isAtEnd) }
}
