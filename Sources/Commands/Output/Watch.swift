import ArgumentParser
import Glibc
import JSONRPC
import Supervisor
import Terminal

/// The flag of lists that can be watched.
struct WatchFlag: ParsableArguments {
  @Flag(help: "Redraw on each event, and every 2 s, until Ctrl-C.") var watch = false

  /// - Parameter isForScripts: whether another option requests machine-readable output.
  func check(isForScripts: Bool) throws(ValidationError) {
    if watch, isForScripts { throw ValidationError("--watch cannot be combined with --json or --quiet") }
  }
}

/// `--watch`: redraws a command's output on job or node events, and otherwise every two seconds, until Ctrl-C.
struct Watch {
  let node: NodeConnection
  /// The runner whose events trigger a redraw; `nil` for all.
  var runner: String?

  /// The minimum interval between redraws, which batches the events of a busy cluster.
  private static let redrawInterval = Duration.milliseconds(500)

  /// - Parameter render: renders a frame from the events since the last one (initially, the most recent events). If a
  ///   redraw throws, the error is shown above the previous frame, and the call is retried.
  func run(_ render: (_ events: [JSON]) async throws(CommandFailure) -> String) async throws {
    guard Screen.isTerminal else {
      throw CommandFailure.usage(
        "--watch requires standard output to be a terminal",
        hints: ["in scripts, use `hero-supervisor events --follow`"])
    }
    let silent = node.silent
    var cursor: JSON?
    // Render once before switching screens, so that an initial error is reported normally.
    var text = try await render(events(silent, after: &cursor))
    let screen = Screen()
    for signal in [SIGINT, SIGTERM, SIGHUP] {
      await node.onSignal(signal) {
        screen.close()
        // The status that shells report for a process ended by a signal.
        exit(128 + signal)
      }
    }
    var lastError: String?
    while true {
      // The HH:MM:SS of an RFC 3339 timestamp.
      let time = "\(Timestamp.now)".dropFirst(11).prefix(8)
      screen.draw("\(time) UTC, Ctrl-C to exit\(lastError.map { "; \($0)" } ?? "")\n\(text)")
      try await Task.sleep(for: Self.redrawInterval)
      let events = await events(silent, after: &cursor)
      do throws(CommandFailure) { (text, lastError) = (try await render(events), nil) } catch {
        lastError = error.message
      }
    }
  }

  /// Returns the events after `cursor`, waiting up to two seconds for one, and advances the cursor.
  ///
  /// Without a cursor it returns the most recent events at once. If the call fails (a key without access, an
  /// unreachable node), it clears the cursor and returns no events. If there was a cursor, it first sleeps for two
  /// seconds, in place of the wait.
  private func events(_ node: NodeConnection, after cursor: inout JSON?) async -> [JSON] {
    var params: JSONObject = ["limit": 1000]
    if let cursor { (params["after"], params["wait_seconds"]) = (cursor, 2) }
    if let runner { params["runner"] = .string(runner) }
    do throws(CommandFailure) {
      let page = try await node.call("events.list", .object(params), timeout: .seconds(10))
      cursor = page["cursor"]
      return page["events"]?.elements ?? []
    } catch {
      if cursor != nil { try? await Task.sleep(for: .seconds(2)) }
      // The cursor may have expired.
      cursor = nil
      return []
    }
  }
}
