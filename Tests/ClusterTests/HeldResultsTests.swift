import Testing

@testable import Cluster

@Suite struct HeldResultsTests {
  @Test func `a peer knows every held result from any pieces of the stream, and forgets them with the last`() {
    var (sender, receiver) = (HeldResults(), HeldResults())
    for byte in sender.change(to: [7, .max]) + sender.change(to: [7, 256]) { receiver.receive([byte]) }
    #expect(receiver.leases == [7, 256, .max])
    receiver.receive(sender.change(to: []))
    #expect(receiver.leases == [] && sender.change(to: []) == [])
  }
}
