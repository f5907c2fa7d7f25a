import Gossip
import TestKit
import Testing

@testable import Catalog
@testable import JSONRPC
@testable import Services

@Suite struct ServiceRevisionTests {
  private func program(_ version: Int) throws -> ServiceProgram {
    try Service(Params(["name": "web", "payload": .string("serve \(version)")])).current.program
  }

  @Test func `a rollback finds the last different program that has settled`() throws {
    let programs = try (0..<4).map(program)
    for seed in TestSeed.values(50) {
      var random = SeededGenerator(seed: seed)
      var service = Service(
        name: ServiceName(trusted: "web"), current: ServiceRevision(number: 1, program: programs[0]))
      var (settled, isSettled) = ([programs[0]], true)
      for step in 1...30 {
        let (next, now) = (programs.randomElement(using: &random)!, Timestamp(milliseconds: Int64(step)))
        service.isStopped = isSettled && Int.random(in: 0..<5, using: &random) == 0
        service =
          next != service.rollbackTarget?.program || Bool.random(using: &random)
          ? service.revised(to: next, isSettled: isSettled, at: now)
          : service.rolledBack(to: next, isSettled: isSettled, at: now)
        service = try #require(Service(name: service.name, body: service.body))
        isSettled = service.previous == nil || Bool.random(using: &random)
        if isSettled { settled.append(next) }
        #expect(service.rollbackTarget?.program == settled.last { $0 != next }, "seed \(seed), step \(step)")
        #expect(service.rollbackTarget.map { $0.replacedAt != nil } != false)
      }
    }
  }
}
