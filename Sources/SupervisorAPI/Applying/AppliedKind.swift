import Gossip
import JSONRPC

/// What `config.apply` manages. A record for each such runner or schedule holds the name under which it was applied.
enum AppliedKind: String {
  case runner, schedule

  var recordKind: RecordKind { self == .runner ? RecordKind(rawValue: 31) : RecordKind(rawValue: 32) }

  /// - Parameter reason: completes `The runner "NAME" …`.
  func conflict(_ name: String, _ reason: String) -> JSONRPCError {
    .conflict("The \(rawValue) \"\(name)\" \(reason)", data: [rawValue: .string(name)])
  }
}

extension Definitions.Owner {
  init?(_ record: Record?) {
    guard let record, !record.isRemoved else { return nil }
    self.init(trusted: String(decoding: record.body, as: UTF8.self))
  }
}
