@testable import Gossip

/// Returns a member for tests that fill a `ClusterView` by hand.
func sampleMember(_ name: String, _ state: MemberState) -> Member {
  Member(
    name: MemberName(name), profile: MemberProfile(address: MemberAddress("127.0.0.1:1")),
    incarnation: Incarnation(1), state: state, since: .zero)
}
