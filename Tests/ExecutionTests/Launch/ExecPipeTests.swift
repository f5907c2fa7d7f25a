import EventLoop
import TestKit
import Testing

@testable import Execution

@Suite(.timeLimit(.minutes(5))) struct ExecPipeTests {
  @Test func `the callback runs once the write end is closed everywhere`() async throws {
    try await withLoop { loop in
      let (pipe, closed) = (try ExecPipe(on: loop), Promise<Void>(on: loop))
      #expect(pipe.descriptor >= 16)
      pipe.wait { closed.resolve(()) }
      await closed.value()
    }
  }
}
