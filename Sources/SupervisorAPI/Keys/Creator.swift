import Cluster
import ExactText
import Gossip
import JSONRPC
import TLS

/// Says which key has created an API key or a join token.
///
/// It is a second record of the same name, because older nodes reject a key or token that has an unknown field.
struct Creator {
  static let rule = RecordRule(droppedAt: { (try? Creator(wireBytes: $0.body))?.droppedAt })

  /// The key's name as in the audit log.
  let name: String
  /// The SHA-256 of the body that it describes, since an older node may have reused the name for another key.
  let digest: [UInt8]
  /// When the described record expires, in milliseconds since 1970.
  let droppedAt: UInt64?

  fileprivate static func kind(describing kind: RecordKind) -> RecordKind {
    kind == CreatedKey.kind ? .keyCreator : .tokenCreator
  }
}

extension Creator: WireValue {
  func encode(into writer: inout WireWriter) {
    writer.add(name)
    writer.addRaw(digest)
    writer.add(droppedAt)
  }

  init(from reader: inout WireReader) throws(MalformedWire) {
    name = try reader.value()
    digest = Array(try reader.raw(SHA256.digestBytes))
    droppedAt = try reader.value(UInt64?.self)
  }
}

extension SupervisorAPI {
  /// Stores a key or a token together with its creator.
  /// - Parameter check: receives the current record of that name and all records, and may refuse.
  func createCredential(
    _ kind: RecordKind, _ name: String, body: [UInt8], droppedAt: UInt64?, by grant: Grant,
    check: @escaping @Sendable (Record?, RecordMap) throws(JSONRPCError) -> Void
  ) async throws(JSONRPCError) {
    let creator = Creator(name: keyName(of: grant), digest: SHA256.digest(body), droppedAt: droppedAt).wireBytes
    try await writers.records.change([kind, Creator.kind(describing: kind)], each: [ExactText(name)]) {
      (subject, known, all) throws(JSONRPCError) in
      guard subject.kind == kind else { return .set(body: creator) }
      try check(known, all)
      return .set(body: body)
    }
  }

  /// The `created_by` of a key or token: null if `cluster init` or an older node has created it.
  func creator(of record: Record) async -> JSON {
    guard let note = await records?.record(Creator.kind(describing: record.kind), record.name.rawValue),
      let creator = try? Creator(wireBytes: note.body), creator.digest == SHA256.digest(record.body)
    else { return .null }
    return .string(creator.name)
  }

  private func keyName(of grant: Grant) -> String {
    grant.label.map { audit?.name(of: $0) ?? "a key" } ?? "no key"
  }
}
