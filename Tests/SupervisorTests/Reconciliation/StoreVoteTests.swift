import Testing

@testable import Hosting

struct StoreVoteTests {
  @Test func `of two stores exactly one stays, and joining nodes never displace a serving one`() {
    // Each bit describes one of four nodes.
    for side in 1..<15 {
      for joining in 0..<16 {
        func isLost(_ side: Int) -> Bool {
          StoreVote(
            voters: (0..<4).map { (bit: Int) in
              let mask = 1 << bit
              return .init(node: NodeName(trusted: "n\(bit)"), isJoining: joining & mask != 0, agrees: side & mask != 0)
            }
          ).isLost
        }
        #expect(isLost(side) != isLost(~side))
        if side & joining == side, joining != 15 { #expect(isLost(side)) }
      }
    }
  }
}
