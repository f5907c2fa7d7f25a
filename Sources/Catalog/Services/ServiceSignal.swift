import Glibc
import JSONRPC

/// A signal that users can send to a service.
package struct ServiceSignal: Hashable, Sendable {
  /// Without "SIG".
  package let name: String
  package let number: Int32

  private init(_ name: String, _ number: Int32) { (self.name, self.number) = (name, number) }

  /// Those that `stop_signal` takes.
  static let stopping = [
    Self("TERM", SIGTERM), Self("INT", SIGINT), Self("QUIT", SIGQUIT), Self("HUP", SIGHUP), Self("USR1", SIGUSR1),
    Self("USR2", SIGUSR2), Self("WINCH", SIGWINCH), Self("KILL", SIGKILL),
  ]
  package static let all = stopping + [Self("TTIN", SIGTTIN), Self("TTOU", SIGTTOU)]

  /// Returns `nil` if the field is missing.
  package init?(_ params: Params, _ field: String, among choices: [Self] = all) throws(JSONRPCError) {
    guard let text = try params.optionalString(field, atMostBytes: 64)?.uppercased() else { return nil }
    guard let signal = choices.first(where: { text == $0.name || text == "SIG\($0.name)" }) else {
      throw params.invalid(field, expected: "one of \(choices.map(\.name).joined(separator: ", "))")
    }
    self = signal
  }
}
