import Testing

@testable import HTTPServer

struct RequestQueueTests {
  private let work = RequestQueue.Work.answer(.empty(), ResponseFraming(closes: false))

  @Test("it is full at 16 entries, yields them in order, and has capacity again at 8")
  func count() {
    var queue = RequestQueue()
    for size in 1...16 {
      #expect(!queue.isFull)
      queue.append(work, bytes: size)
    }
    #expect(queue.isFull)
    for size in 1...8 {
      #expect(!queue.hasCapacity)
      #expect(queue.removeFirst().bytes == size)
    }
    #expect(queue.hasCapacity && queue.bytes == 100)
  }

  @Test("one large request fills it")
  func bytes() {
    var queue = RequestQueue()
    queue.append(work, bytes: 262_144)
    #expect(queue.isFull && !queue.hasCapacity)
  }
}
