import EventLoop
import Glibc
import JSONRPC
import NodeSettings
import PostgresJobStore
import StoreTransfer
import Supervisor
import Synchronization
import Terminal

/// Drives `store.move`, and shows its progress on standard error. While the API is down, it reads the move's ledger
/// from the database, if this machine can reach that.
final class MoveFollower {
  private final class Interrupts: Sendable { let count = Atomic(0) }

  private let connection: NodeConnection
  private let url: Secret
  private let without: [NodeName]
  private let leaseSeconds: Double?
  private let table: MoveTable
  /// When to try the database again after a failure.
  private var nextRead = ContinuousClock.now
  private var line = ProgressLine()
  private var shown = ""
  private var warned: Set<String> = []
  /// When the command learned that the move is committed.
  private var committedAt: ContinuousClock.Instant?

  /// For how long calls may fail in a row before the commit.
  private static let patience = Duration.seconds(TestDelays.capped(15))
  /// For how long the nodes may take to start once they have copied their stores.
  private static let startTime = Duration.seconds(120)

  init(_ connection: NodeConnection, url: Secret, without: [NodeName], leaseSeconds: Double?) {
    self.leaseSeconds = leaseSeconds
    (self.connection, self.url, self.without) = (connection.silent, url, without)
    table = MoveTable(url: url.reveal(), node: NodeName(trusted: "command"), on: connection.loop)
  }

  /// Returns what a move would do, or how far it is.
  func plan() async throws(CommandFailure) -> MoveStatus {
    do throws(CommandFailure) { return try await call(["dry_run": true]) } catch {
      guard error.isOutage, let ledger = await ledger(), !ledger.isComplete else { throw error }
      committedAt = .now
      return MoveStatus(.moving, ledger)
    }
  }

  /// Lets a committed move finish without the omitted nodes.
  func giveUp() async throws(CommandFailure) {
    let ledger: MoveLedger?
    do throws(JobStoreError) {
      ledger = try await table.ledger(of: nil) { ledger in
        var changed = ledger
        for node in without { changed.giveUp(node) }
        if without.allSatisfy({ changed[$0]?.isDone == true }) { ledger = changed }
      }
    } catch {
      throw CommandFailure(message: "cannot give up a node", hints: ["run this on a machine of the cluster"], error)
    }
    guard without.allSatisfy({ ledger?[$0]?.isDone == true }) else {
      throw .usage("--without: at least one node must remain; nothing was changed")
    }
  }

  /// Returns once a node serves from PostgreSQL.
  func follow() async throws(CommandFailure) -> (status: MoveStatus, downtime: Duration) {
    defer { line.clear() }
    let interrupts = Interrupts()
    await connection.onSignal(SIGINT) {
      if interrupts.count.add(1, ordering: .relaxed).oldValue > 0 { exit(ExitStatus.interrupted.rawValue) }
    }
    var lastSign = ContinuousClock.now
    while interrupts.count.load(ordering: .relaxed) == 0 {
      do throws(CommandFailure) {
        // After the commit, no call may begin another move.
        let status = try await call(["dry_run": .bool(committedAt != nil)])
        if status.state == .moved { return (status, committedAt?.duration(to: .now) ?? .zero) }
        if status.state == .planned { throw .failed("the move was undone; the node uses SQLite") }
        if status.state == .moving { committedAt = committedAt ?? .now }
        show(status)
        lastSign = .now
      } catch {
        guard error.isOutage else { throw error }
        let ledger = await ledger()
        if let ledger {
          committedAt = committedAt ?? .now
          show(MoveStatus(.moving, ledger))
        }
        if committedAt != nil, ledger?.isComplete != true { lastSign = .now }
        if lastSign.duration(to: .now) > (committedAt == nil ? Self.patience : Self.startTime) {
          throw explaining(error)
        }
      }
      try? await connection.loop.sleep(for: .milliseconds(100))
    }
    if committedAt == nil, try await respond(to: ["cancel": true]).state == .cancelled {
      throw CommandFailure(message: "cancelled; the store has not moved, and jobs start again", status: .interrupted)
    }
    throw CommandFailure(
      message: "interrupted; the nodes finish the move by themselves", hints: ["repeat the command to follow it"],
      status: .interrupted)
  }

  private func explaining(_ failure: CommandFailure) -> CommandFailure {
    var failure = failure
    failure.hints = [
      committedAt == nil
        ? "the nodes abort the move, or finish it if they had begun to restart; repeat the command to find out"
        : "all jobs are in PostgreSQL, but the node has not started; see its log"
    ]
    return failure
  }

  private func call(_ fields: JSONObject) async throws(CommandFailure) -> MoveStatus {
    var params = fields
    params["postgres"] = .string(url.reveal())
    if !without.isEmpty { params["without"] = JSON(strings: without.map(\.rawValue)) }
    if let leaseSeconds { params["node_lease_seconds"] = .double(leaseSeconds) }
    return try await respond(to: params)
  }

  private func respond(to params: JSONObject) async throws(CommandFailure) -> MoveStatus {
    let result = try await connection.call("store.move", .object(params))
    guard let status = MoveStatus(result) else { throw .unexpected("store.move", result) }
    return status
  }

  /// Returns the ledger of the committed move; `nil` if there is none, or the database is out of reach.
  private func ledger() async -> MoveLedger? {
    guard ContinuousClock.now >= nextRead else { return nil }
    do throws(JobStoreError) { return try await table.ledger(of: nil) } catch {
      nextRead = .now + .seconds(10)
      if committedAt != nil { warn("cannot show the progress: \(error)") }
      return nil
    }
  }

  static func progress(_ status: MoveStatus) -> String {
    guard status.state == .moving else {
      let busy = status.nodes.filter { $0.running + $0.transfers > 0 }.map { node in
        "\(node.name) runs or leases out \(counted(node.running, "job"))"
          + (node.transfers > 0 ? " and has \(counted(node.transfers, "job")) in transfer" : "")
      }
      return "waiting: \(busy.isEmpty ? "the nodes are getting ready" : busy.joined(separator: ", "))"
    }
    let nodes = status.nodes.map { "\($0.name) \($0.isGivenUp ? "given up" : "\($0.copied)/\($0.jobs)")" }
    return "copying jobs: \(nodes.joined(separator: ", "))"
  }

  private func show(_ status: MoveStatus) {
    if status.state == .moving { status.warnings.forEach(warn) }
    let text = Self.progress(status)
    line.show(text + (committedAt.map { " (\(ProgressLine.elapsed($0.duration(to: .now))))" } ?? ""))
    // A log gets a line for each change.
    if !StandardStreams.errorIsTerminal, text != shown { StandardStreams.error("\(text.printable())\n") }
    shown = text
  }

  private func warn(_ text: String) {
    guard warned.insert(text).inserted else { return }
    line.clear()
    StandardStreams.error("warning: \(text.printable())\n")
  }
}

extension CommandFailure {
  /// Whether a node is down, restarting or cut off from its database.
  fileprivate var isOutage: Bool {
    code == ErrorCode.unreachable || code == ErrorCode.unavailable || status == .unreachable
  }
}
