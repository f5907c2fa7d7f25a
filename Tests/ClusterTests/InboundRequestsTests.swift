import Testing

@testable import Cluster

@Suite struct InboundRequestsTests {
  @Test func `a split request reserves its whole length, and the pieces of a refused one are discarded`() throws {
    var requests = InboundRequests(.with(\.requestBytes, 4))
    let actions = try [
      requests.arrived(1, start: [0, 0, 0, 3, 7], backlog: 0), requests.arrived(2, start: [0, 0, 0, 2, 5], backlog: 0),
      requests.arrived(2, piece: [6]), requests.arrived(1, piece: [8, 9]),
    ]
    #expect(actions == [.wait, .refuse, .wait, .serve([7, 8, 9])])
    #expect(requests.requestBytes == 3)
    #expect(requests.arriving.isEmpty)
  }
}
