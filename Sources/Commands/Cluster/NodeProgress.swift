import EventLoop
import JSONRPC
import Terminal

/// Follows a node that gives up its work, and shows what is left on standard error.
final class NodeProgress {
  /// The counts in the `holds` of a node's status.
  enum Count: String, CaseIterable {
    case runners, running, queued, finished, webhooks
    case inDoubt = "in_doubt"

    var noun: String {
      switch self {
      case .runners: "runner"
      case .running, .queued, .finished: "\(rawValue) job"
      case .webhooks: "undelivered webhook message"
      case .inDoubt: "unconfirmed job transfer"
      }
    }
  }

  private let connection: NodeConnection
  private let node: String
  private let counts: [Count]
  private let start = ContinuousClock.now
  private let timeout: Duration?
  private var line = ProgressLine()
  private var rest = ""
  private var obstacle: String?

  /// For how long calls may fail in a row, as during a failover.
  private static let patience = Duration.seconds(10)

  init(_ connection: NodeConnection, node: String, showing counts: [Count], timeout: TimeSpan?) {
    self.connection = connection
    self.node = node
    self.counts = counts
    self.timeout = timeout?.milliseconds.map { .milliseconds($0) }
  }

  /// Lists the counts that are not zero, such as "2 running jobs, 1 queued job".
  static func describe(_ counts: [Count], of status: JSON) -> String {
    counts.compactMap { count in
      status["holds"]?[count.rawValue]?.intValue.flatMap { $0 == 0 ? nil : counted(Int($0), count.noun) }
    }.joined(separator: ", ")
  }

  /// Calls a method about the node, within what is left of the timeout.
  func call(_ method: String, with fields: JSONObject = [:]) async throws(CommandFailure) -> JSON {
    let left = timeout.map { $0 - start.duration(to: .now) }
    do throws(CommandFailure) {
      if let left, left <= .zero { throw timedOut }
      return try await connection.call(method, .object(fields.overridden(by: ["node": .string(node)])), timeout: left)
    } catch {
      line.clear()
      throw timeout.map { start.duration(to: .now) >= $0 - .milliseconds(10) } == true ? timedOut : error
    }
  }

  /// Throws once the timeout is over.
  func checkTime(waitingFor subject: String) throws(CommandFailure) {
    guard let timeout, start.duration(to: .now) >= timeout else { return }
    throw CommandFailure(message: "timed out waiting for \(subject)", hints: timedOut.hints, status: .timeout)
  }

  private var timedOut: CommandFailure {
    CommandFailure(
      message: "timed out waiting for \(node)\(rest.isEmpty ? "" : ", which still has \(rest)")",
      hints: ["repeat the command to continue, or run `hero-supervisor cluster drain \(shellWord(node)) --undo`"],
      status: .timeout
    )
  }

  /// Repeats a method that returns the node's status, and returns the status that `isDone` accepts.
  func follow(
    _ method: String, pausing pause: Duration, until isDone: (JSON) throws(CommandFailure) -> Bool
  ) async throws(CommandFailure) -> JSON {
    defer { line.clear() }
    var lastResponse = ContinuousClock.now
    while true {
      do throws(CommandFailure) {
        let status = try await call(method)
        if try isDone(status) { return status }
        lastResponse = .now
        show(status)
        try? await connection.loop.sleep(for: pause)
      } catch {
        guard error.isTransient, lastResponse.duration(to: .now) < Self.patience else { throw error }
        try? await connection.loop.sleep(for: .milliseconds(500))
      }
    }
  }

  func show(_ status: JSON) {
    let reason = status["obstacle"]?.stringValue
    if exchange(&obstacle, with: reason) != reason, let reason {
      line.clear()
      StandardStreams.error("warning: \(reason.printable())\n")
    }
    let text = Self.describe(counts, of: status)
    guard !text.isEmpty else { return }
    line.show("\(node): \(text) left (\(ProgressLine.elapsed(start.duration(to: .now))))")
    // A log gets a line for each change.
    if !StandardStreams.errorIsTerminal, text != rest { StandardStreams.error("\(node): \(text) left\n") }
    rest = text
  }
}
