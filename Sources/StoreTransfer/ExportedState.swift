import ExactText
import Gossip
import JSONRPC
import Supervisor
import TLS

// Converts replicated records, webhook messages and output pieces to and from export JSON.

extension JSON {
  static func exported(_ record: Record) -> JSON {
    [
      "kind": .int(Int64(record.kind.rawValue)), "name": .string(record.name.rawValue),
      "version": .int(Int64(clamping: record.version)), "author": .string(record.author.rawValue),
      "removed": .bool(record.isRemoved), "body": .string(Base64.encode(record.body)),
    ]
  }

  static func exported(_ message: PendingWebhook) -> JSON {
    let logged = message.event
    var object: JSONObject = [
      "name": .string(message.webhook), "node": .string(message.node.rawValue), "position": .int(logged.position),
      "job": .string(logged.job.rawValue), "runner": .string(logged.runner.rawValue),
      "caller_id": .string(logged.callerID), "event": .string(logged.event.text()),
    ]
    object["trace"] = logged.trace.map { .string($0.text) }
    return .object(object)
  }

  static func exported(_ piece: AttemptPiece) -> JSON {
    let place: [(key: String, value: JSON)] = [
      ("attempt", .int(Int64(piece.attempt))), ("number", .int(Int64(piece.piece.number))),
    ]
    return .object(JSONObject(members: place + piece.piece.output.exportedMembers(result: nil)))
  }
}

extension Record {
  init(_ fields: ExportFields) throws(ExportLineError) {
    let (name, body) = (try fields.text("name"), try fields.bytes("body"))
    guard (1...Self.maximumNameBytes).contains(name.utf8.count) else { throw fields.invalid("name") }
    guard body.count <= Self.maximumLargeBodyBytes else { throw fields.invalid("body") }
    let author: NodeName = try fields.name("author")
    self.init(
      kind: RecordKind(rawValue: try fields.require("kind", UInt8(exactly: fields.integer("kind")))),
      name: ExactText(name), version: UInt64(try fields.integer("version")), author: MemberName(author.rawValue),
      isRemoved: try fields.bool("removed"), body: body)
  }
}

extension PendingWebhook {
  init(_ fields: ExportFields) throws(ExportLineError) {
    let logged = LoggedEvent(
      position: try fields.integer("position"), job: try fields.name("job"), runner: try fields.name("runner"),
      callerID: try fields.text("caller_id"),
      event: try fields.require("event", JobEvent.list(fields.text("event")).first),
      trace: try fields.optional("trace", fields.text).flatMap { TraceContext($0) })
    self.init(webhook: try fields.text("name"), node: try fields.name("node"), event: logged)
  }
}

extension AttemptPiece {
  init(_ fields: ExportFields) throws(ExportLineError) {
    let piece = OutputPiece(number: Int(try fields.integer("number")), output: try JobOutput(fields, result: nil))
    self.init(attempt: Int(try fields.integer("attempt")), piece: piece)
  }
}
