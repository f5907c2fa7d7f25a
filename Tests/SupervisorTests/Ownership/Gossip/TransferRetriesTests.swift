import Testing

@testable import Hosting
@testable import Runners

@Suite(.timeLimit(.minutes(5))) struct TransferRetriesTests {
  @Test func `a second start does not replace the round, which repeats while work remains`() async throws {
    try await withContext { context, _ in
      context.lifecycle.enter(.open)
      let retries = TransferRetries(context.lifecycle, on: context.loop)
      let (rounds, continuation) = AsyncStream.makeStream(of: String.self)
      for name in ["first", "second"] {
        await retries.start {
          continuation.yield(name)
          return true
        }
      }
      var names: [String] = []
      for await name in rounds.prefix(2) { names.append(name) }
      await retries.close()
      #expect(names == ["first", "first"])
    }
  }
}
