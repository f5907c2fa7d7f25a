import Testing

@testable import Runners

@Suite(.timeLimit(.minutes(5))) struct ProcessGuardTests {
  @Test func `each kill deadline replaces the one before`() async throws {
    try await withContext { context, _ in
      for (seconds, isPast) in [(-1, true), (3600, false), (-1, true), (nil, false)] as [(Int?, Bool)] {
        await context.processes.setKillDeadline(to: seconds.map { ContinuousClock.now + .seconds($0) })
        #expect(await context.processes.isPastKillDeadline == isPast)
      }
    }
  }
}
