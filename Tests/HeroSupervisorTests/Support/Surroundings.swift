import EventLoop
import Foundation
import TestKit

/// What the nodes of a chaos test depend on besides each other, and what goes wrong with it: clocks that leap, a server of
/// names that is silent, slow or wrong, and links that carry a part or one direction only. Each stays as it is until the next
/// disturbance of its kind, or until `heal`. What the machine does not allow is drawn all the same, so that a seed means the
/// same everywhere, and is left out.
final class Surroundings: Sendable {
  let network: TestNetwork?
  private let names: [String]
  private let directory = TemporaryDirectory()
  private let nameServer: NameServer?

  /// Makes them for these nodes, and takes them away after the body.
  static func with(_ names: [String], _ body: (Surroundings) async throws -> Void) async throws {
    let network = TestNetwork.isPermitted ? await TestNetwork.make(names) : nil
    let nameServer = NameServer.isPermitted ? try await NameServer([:], at: network?.host ?? NameServer.address) : nil
    let surroundings = Surroundings(names, network, nameServer)
    do {
      await surroundings.answer(rightly: true)
      try await body(surroundings)
    } catch {
      await nameServer?.stop()
      throw error
    }
    await nameServer?.stop()
  }

  private init(_ names: [String], _ network: TestNetwork?, _ nameServer: NameServer?) {
    (self.names, self.network, self.nameServer) = (names, network, nameServer)
    for name in names { set("+0", at: name) }
    if let nameServer {
      directory.write("nameserver \(nameServer.address)\noptions timeout:1 attempts:3\n", to: "resolv.conf")
    }
  }

  // MARK: For the start of a node

  /// Its clock.
  func environment(_ name: String) -> [String] {
    FakeTime.isInstalled ? FakeTime.environment(file: "\(directory.path)/\(name).time") : []
  }

  /// Put before the program's name, after that of the network.
  var wrapper: [String] { nameServer == nil ? [] : NameServer.wrapper("\(directory.path)/resolv.conf") }

  /// Where other nodes look for a node that listens at an address: by its name, where there is a server of names.
  func seed(_ name: String, at address: String) -> String {
    nameServer == nil ? address : "\(name).test:\(address.split(separator: ":").last!)"
  }

  // MARK: Disturbances

  private static let clocks = ["+10d", "-10d", "+1h", "-90m", "+20", "-20", "+0"]

  /// Makes one, and notes it.
  func disturb(_ dice: inout SplitMix, _ chaos: Chaos) async {
    let (one, other) = (names.randomElement(using: &dice)!, names.randomElement(using: &dice)!)
    switch Int.random(in: 0..<10, using: &dice) {
    case 0...2:
      let time = Self.clocks.randomElement(using: &dice)!
      guard FakeTime.isInstalled else { return }
      chaos.note("the clock of \(one) leaps to \(time)")
      set(time, at: one)
    case 3:
      chaos.note("the server of names is silent")
      await nameServer?.answer([:])
    case 4:
      chaos.note("the server of names is slow or wrong")
      await answer(rightly: false)
    case 5:
      chaos.note("the server of names is well")
      await answer(rightly: true)
    case 6 where one != other:
      await change("\(other) hears nothing of \(one)", chaos) { $0.cut(from: one, to: other) }
    case 7 where one != other:
      let transport = Bool.random(using: &dice) ? "tcp" : "udp"
      await change("\(other) hears no \(transport) of \(one)", chaos) { $0.drop(transport, from: one, to: other) }
    case 8:
      let percent = Int.random(in: 5...30, using: &dice)
      await change("\(percent) % of all packets are lost", chaos) { $0.lose(percent: percent) }
    default:
      await change("the network is whole", chaos) { $0.heal() }
    }
  }

  /// The network and the server of names are as they should be; clocks stay where they are.
  func heal() async {
    await answer(rightly: true)
    await network?.aside { $0.heal() }
  }

  private func set(_ time: String, at name: String) {
    // By one rename: the node reads it at any moment.
    try? "\(time)\n".write(toFile: "\(directory.path)/\(name).time", atomically: true, encoding: .utf8)
  }

  private func change(_ what: String, _ chaos: Chaos, _ body: @escaping @Sendable (TestNetwork) -> Void) async {
    guard let network else { return }
    chaos.note(what)
    await network.aside(body)
  }

  private func answer(rightly: Bool) async {
    var behaviours: [String: NameServer.Behaviour] = [:]
    for (place, name) in names.enumerated() {
      let address = network?.address(name) ?? "127.0.0.1"
      behaviours["\(name).test"] =
        rightly ? .address(address) : [.addressAtSecondQuery(address), .noSuchName, .garbage][place % 3]
    }
    await nameServer?.answer(behaviours)
  }
}
