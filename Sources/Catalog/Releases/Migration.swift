import JSONRPC
import JobModel

/// One run of `before_update`. It lives in its runner's lock, so the runner's owner orders its start and its end.
package struct Migration: Hashable, Sendable {
  package enum State: String, Sendable { case waiting, running, succeeded, failed }

  package let node: NodeName
  package private(set) var state = State.waiting
  /// Identifies the task that has started it.
  private var starter: String?
  package private(set) var error: String?
  /// The end of its masked output.
  package private(set) var output = ""

  package static let lossText = "the node was lost during before_update, which may have made a part of its changes"

  package init(on node: NodeName) { self.node = node }

  package var hasEnded: Bool { state == .succeeded || state == .failed }

  /// Returns whether the caller may launch the command. It may repeat the call if the response is lost.
  @discardableResult
  package mutating func start(by token: String) -> Bool {
    if state == .waiting { (state, starter) = (.running, token) }
    return isRunning(by: token)
  }

  package func isRunning(by token: String) -> Bool { state == .running && starter == token }

  /// Does nothing unless it is running.
  package mutating func end(error: String?, output: String = "") {
    guard state == .running else { return }
    (state, self.error, self.output) = (error == nil ? .succeeded : .failed, error, output)
  }

  /// Does nothing if it has started.
  package mutating func cancel(because reason: String) { if state == .waiting { (state, error) = (.failed, reason) } }

  /// Whether its command has run, and may have changed something.
  package var hasStarted: Bool { starter != nil }

  package init?(_ json: JSON?) {
    guard let name = json?["node"]?.stringValue, let state = State(rawValue: json?["state"]?.stringValue ?? "")
    else { return nil }
    (node, self.state, starter) = (NodeName(trusted: name), state, json?["starter"]?.stringValue)
    (error, output) = (json?["error"]?.stringValue, json?["output"]?.stringValue ?? "")
  }

  /// What the API shows. One that was cancelled has never run, and the plan's error has the reason.
  package var shown: JSON { hasEnded && !hasStarted ? .null : .object(members) }

  private var members: JSONObject {
    var object: JSONObject = [
      "node": .string(node.rawValue), "state": .string(state.rawValue), "output": .string(output),
    ]
    if let error { object["error"] = .string(error) }
    return object
  }

  var stored: JSON {
    var object = members
    if let starter { object["starter"] = .string(starter) }
    return .object(object)
  }
}
