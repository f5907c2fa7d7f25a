import Testing

@testable import HTTPServer

struct MessageQueueTests {
  @Test("a message that was taken frees the queue, but holds memory until it is finished")
  func accounting() {
    var queue = MessageQueue()
    queue.append(([UInt8](repeating: 0, count: 262_144), true))
    queue.append(([1], false))
    #expect(queue.isFull)
    #expect(queue.take()?.isText == true)
    #expect(queue.hasCapacity)
    queue.discardWaiting()
    #expect([queue.countInFlight, queue.heldBytes] == [1, 262_144])
    queue.finish(bytes: 262_144)
    #expect([queue.countInFlight, queue.heldBytes] == [0, 0])
  }
}
