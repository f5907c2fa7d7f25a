import EventLoop
import Synchronization
import TestKit
import Testing

@testable import PostgresJobStore

@Suite("The hosts of a connection string", .timeLimit(.minutes(5)))
struct HostAddressesTests {
  /// A name server that can be silenced.
  private final class Names: Sendable {
    private let state = Mutex((addresses: ["a": ["10.0.0.1", "fd00::1"], "b": ["10.0.0.2"]], isSilent: false))

    func silence() { state.withLock { $0.isSilent = true } }
    func move(_ name: String, to address: String) { state.withLock { $0.addresses[name] = [address] } }

    func answer(_ name: String, on loop: EventLoop) async throws(UVError) -> [SocketAddress] {
      let (addresses, isSilent) = state.withLock { ($0.addresses[name], $0.isSilent) }
      let cancelled = UVError(code: UVError.cancelled, operation: "look up")
      if isSilent { do { try await loop.sleep(for: .seconds(600)) } catch { throw cancelled } }
      guard let addresses else { throw UVError(code: UVError.noEntry, operation: "look up \(name)") }
      return addresses.map { try! SocketAddress(host: $0, port: 0) }
    }
  }

  private func withLoop(_ body: (EventLoop) async throws -> Void) async throws {
    let loop = try EventLoop()
    loop.start()
    var failure: (any Error)?
    do { try await body(loop) } catch { failure = error }
    await loop.stop()
    if let failure { throw failure }
  }

  @Test("are given to libpq with the addresses of their names, each with its port; what names nothing is left as it is")
  func parameters() async throws {
    let names = Names()
    let addresses = HostAddresses { (name, loop) async throws(UVError) in try await names.answer(name, on: loop) }
    try await withLoop { loop async throws in
      func parameters(_ text: String) async throws -> [String] {
        try await addresses.parameters(for: text, on: loop).map { "\($0.0)=\($0.1)" }
      }
      #expect(
        try await parameters("postgresql://u:p@a:5433,b:5434/d") == [
          "host=a,a,b", "hostaddr=10.0.0.1,fd00::1,10.0.0.2", "port=5433,5433,5434",
        ])
      #expect(try await parameters("host=b") == ["host=b", "hostaddr=10.0.0.2"])
      #expect(
        try await parameters("host=/run/postgresql,b,127.0.0.1,nowhere port=1") == [
          "host=/run/postgresql,b,127.0.0.1", "hostaddr=,10.0.0.2,", "port=1,1,1",
        ])
      let others = [
        "host=127.0.0.1 port=5432", "host=/run", "dbname=d", "host=a hostaddr=10.1.1.1", "host=a,b port=1,2,3",
      ]
      for text in others { #expect(try await parameters(text) == [], "\(text)") }
      await #expect(throws: PostgresError.self) { try await parameters("host=nowhere") }
      addresses.preferred = HostAddresses.server("a", "fd00::1", "5432")
      #expect(try await parameters("host=b,a") == ["host=a,b,a", "hostaddr=fd00::1,10.0.0.2,10.0.0.1"])
      addresses.preferred = HostAddresses.server("10.0.0.9", "10.0.0.9", "2")
      #expect(try await parameters("host=10.0.0.9,10.0.0.9 port=1,2") == ["host=10.0.0.9,10.0.0.9", "port=2,1"])
    }
  }

  @Test("are those of before while the name server is silent, and the new ones once it has said so")
  func silence() async throws {
    let names = Names()
    let addresses = HostAddresses { (name, loop) async throws(UVError) in try await names.answer(name, on: loop) }
    try await withLoop { loop async throws in
      _ = try await addresses.parameters(for: "host=b", on: loop)
      names.move("b", to: "10.0.0.3")
      for _ in 0..<2 {
        let found = try await addresses.parameters(for: "host=b", on: loop)
        #expect(found.map { $0.1 } == ["b", "10.0.0.3"])
        names.silence()
      }
      await #expect(throws: PostgresError.self) { try await addresses.parameters(for: "host=a", on: loop) }
    }
  }
}
