import ExactText

extension RecordKind {
  /// A voter of a cluster with a store for each node. The record has the member's name, and lasts until it is forgotten
  /// or decommissioned.
  package static let voter = RecordKind(rawValue: 89)
}

/// The members whose majority may act, in a cluster with a store for each node (docs/internals/majority.md).
package struct Voters: Hashable, Sendable {
  package enum State: Hashable, Sendable {
    /// A majority has yet to learn of it. It counts against a majority that lacks it, and for none.
    case joining
    case voting
    /// It has stopped, and this peer casts its vote until the two meet again.
    case lent(to: MemberName)
  }

  package private(set) var states: [MemberName: State]
  /// Equal at two nodes that agree on the voters.
  package private(set) var digest: UInt64

  package init(_ states: [MemberName: State] = [:]) {
    self.states = states
    var hash = StableHash()
    for (name, state) in states.sorted(by: { $0.key < $1.key }) {
      hash.add(Array(name.rawValue.utf8) + [0xFF] + state.body + [0xFF])
    }
    digest = hash.value
  }

  /// Whether no node has a vote, as before the rules have first applied.
  package var isEmpty: Bool { states.values.allSatisfy { $0 == .joining } }

  /// The node that casts a voter's vote. A vote that was lent to a node which has been removed since is its owner's.
  package func holder(of name: MemberName) -> MemberName {
    var holder = name
    // Records from two sides of a partition may form a cycle.
    for _ in states.indices {
      guard case .lent(let next)? = states[holder], states[next] ?? .joining != .joining else { return holder }
      holder = next
    }
    return name
  }

  /// Whether these nodes hold more than half of the votes, or half of them including that of the first name.
  package func isMajority(_ nodes: Set<MemberName>) -> Bool {
    let counted = states.filter { $0.value != .joining || !nodes.contains($0.key) }.keys
    func isCast(_ name: MemberName) -> Bool { states[name] != .joining && nodes.contains(holder(of: name)) }
    let votes = counted.count(where: isCast)
    return votes * 2 > counted.count || votes * 2 == counted.count && counted.min().map(isCast) == true
  }

  /// Whether these nodes may act: they are a majority, or every vote that they lack belongs to a stopped node.
  ///
  /// Leaving stopped voters out of the count would be unsafe in any other case. One of them could return to the
  /// other side of a partition, and make a majority that has missed what this side has done.
  package func suffice(_ nodes: Set<MemberName>, stopped: Set<MemberName>) -> Bool {
    if isMajority(nodes) { return true }
    // The stopped voters may never have heard of a joiner.
    return nodes.contains { states[$0] == .voting }
      && states.keys.lazy.map(holder).allSatisfy { nodes.contains($0) || stopped.contains($0) }
  }
}

extension Voters.State {
  /// The body of a voter's record: 0, 1, or 2 and the name of the holder.
  package var body: [UInt8] {
    switch self {
    case .joining: [0]
    case .voting: [1]
    case .lent(let holder): [2] + holder.rawValue.utf8
    }
  }

  /// A state that only a later release knows counts as a vote.
  init(body: [UInt8]) {
    switch body.first {
    case 0: self = .joining
    case 2: self = .lent(to: MemberName(String(decoding: body.dropFirst(), as: UTF8.self)))
    default: self = .voting
    }
  }
}

extension Record.Subject {
  package static func voter(_ name: MemberName) -> Record.Subject {
    .init(kind: .voter, name: ExactText(name.rawValue))
  }
}

extension RecordMap {
  package var voters: Voters {
    let records = all(of: .voter).filter { !$0.isRemoved }
    return Voters(
      Dictionary(uniqueKeysWithValues: records.map { (MemberName($0.name.rawValue), .init(body: $0.body)) }))
  }

  func isVoter(_ name: MemberName) -> Bool { self[.voter(name)]?.isRemoved == false }
}
