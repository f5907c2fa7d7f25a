import Testing

@testable import EventLoop

@Suite("Adopting a descriptor as a TCP stream")
struct TCPAdoptionTests {
  @Test("a descriptor that libuv rejects leaves no handle open, so the loop can stop")
  func rejected() async throws {
    let loop = try EventLoop()
    loop.start()
    #expect(await Task(executorPreference: loop) { TCPStream.adopt(.max, on: loop) == nil }.value)
    await loop.stop()
  }
}
