import ExactText
import Gossip
import JSONRPC
import Supervisor
import Terminal

/// One line of an export (docs/reference/storage-layouts.md).
///
///     {"format":"hero-supervisor-export","version":5,…}      the header
///     {"record":{…}}                                         one per key, schedule, setting and the like
///     {"runner":{…}}                                         one per runner
///     {"job":{…}}                                            one per job, grouped by `ExportPart`
///     {"output":{…}}                                         a page of the preceding job's output, if that is large
///     {"checkpoint":{…}}                                     after each page; an export can resume here
///     {"webhook":{…}}                                        one per undelivered message
///     {"end":{…}}                                            the last line
///
/// `ExportSeal` adds a checksum, the member `mark`, to each line.
enum ExportLine {
  case header(ExportHeader)
  case runner(RegisteredRunner)
  case record(Record)
  case job(WholeJob)
  case output(OutputPage)
  case files(ExportedFiles)
  case webhook(PendingWebhook)
  case checkpoint(ExportCheckpoint)
  case end(ExportCheckpoint)
}

/// Why an export line is invalid. The reason completes "line 7 …".
struct ExportLineError: Error, Equatable {
  let reason: String
}

/// Where an export comes from.
struct ExportHeader: Hashable {
  static let format = "hero-supervisor-export"
  /// Readers ignore the members and job options that they do not know, so raise this whenever one is added.
  /// docs/reference/formats.md lists what each version adds.
  static let version: Int64 = 6

  /// When the export started.
  let createdAt: Timestamp
  let store: StoreIdentity
  var version = ExportHeader.version
}

/// Identifies the source of an export by its kind of store and, for SQLite, its file.
package struct StoreIdentity: Hashable {
  enum Kind: String, CaseIterable { case sqlite, postgres }
  let kind: Kind
  /// The random identity of an SQLite file; `nil` for PostgreSQL; `cluster` for an export through the API.
  var instance: String?
}

/// The content of a `checkpoint` or `end` line: how many runners and jobs precede it, and where to resume.
struct ExportCheckpoint: Hashable {
  var runners = 0
  var jobs = 0
  /// Where to resume; `nil` at the end.
  var position: ExportPosition?
  /// SHA-256 of all lines before.
  var checksum: String
}

extension ExportLine {
  var json: JSON {
    switch self {
    case .header(let header):
      var store: JSONObject = ["kind": .string(header.store.kind.rawValue)]
      store["instance"] = header.store.instance.map { .string($0) }
      return [
        "format": .string(ExportHeader.format), "version": .int(header.version),
        "created_at": .string("\(header.createdAt)"), "program": .string(Program.version),
        "store": .object(store),
      ]
    case .runner(let runner): return ["runner": .exported(runner)]
    case .record(let record): return ["record": .exported(record)]
    case .webhook(let message): return ["webhook": .exported(message)]
    case .files(let files): return ["files": files.json]
    case .job(let job): return ["job": .exported(job)]
    case .output(let page):
      return ["output": ["pieces": .array(page.pieces.map { .exported($0) }), "completes": .bool(page.completes)]]
    case .checkpoint(let checkpoint): return ["checkpoint": checkpoint.json]
    case .end(let checkpoint): return ["end": checkpoint.json]
    }
  }

  init(parsing bytes: ArraySlice<UInt8>) throws(ExportLineError) {
    let json: JSON
    do throws(JSONParseError) { json = try JSON.parse(Array(bytes)) } catch {
      throw ExportLineError(reason: "is not valid: \(error.reason)")
    }
    guard let first = json.objectValue?.members.first else { throw ExportLineError(reason: "is not an object") }
    switch ExactText(first.key) {
    case "format": self = .header(try ExportHeader(ExportFields(json, "the header")))
    case "runner": self = .runner(try RegisteredRunner(ExportFields(first.value, "the runner")))
    case "record": self = .record(try Record(ExportFields(first.value, "the record")))
    case "webhook": self = .webhook(try PendingWebhook(ExportFields(first.value, "the message")))
    case "files": self = .files(try ExportedFiles(ExportFields(first.value, "the line of files")))
    case "job": self = .job(try WholeJob(ExportFields(first.value, "the job")))
    case "output":
      let fields = try ExportFields(first.value, "the output")
      let pieces = try fields.list("pieces").map { piece throws(ExportLineError) in try AttemptPiece(piece) }
      self = .output(OutputPage(pieces: pieces, completes: try fields.bool("completes")))
    case "checkpoint": self = .checkpoint(try ExportCheckpoint(ExportFields(first.value, "the checkpoint")))
    case "end": self = .end(try ExportCheckpoint(ExportFields(first.value, "the end")))
    default: throw ExportLineError(reason: "is of an unknown kind, \(quoted(first.key))")
    }
  }
}

extension ExportHeader {
  init(_ fields: ExportFields) throws(ExportLineError) {
    guard try fields.text("format").isExactly(Self.format) else {
      throw ExportLineError(reason: "is not the beginning of an export")
    }
    let version = try fields.integer("version")
    guard (1...Self.version).contains(version) else {
      throw ExportLineError(
        reason: "has format version \(version), but this program reads 1-\(Self.version); use a newer hero-supervisor")
    }
    self.version = version
    createdAt = try fields.time("created_at")
    let store = try fields.fields("store")
    self.store = StoreIdentity(kind: try store.word("kind"), instance: try store.optional("instance", store.text))
  }
}

extension ExportCheckpoint {
  fileprivate var json: JSON {
    var object: JSONObject = ["runners": .int(Int64(runners)), "jobs": .int(Int64(jobs))]
    object["position"] = position.map { .string("\($0)") }
    object["sha256"] = .string(checksum)
    return .object(object)
  }

  init(_ fields: ExportFields) throws(ExportLineError) {
    runners = Int(try fields.integer("runners"))
    jobs = Int(try fields.integer("jobs"))
    checksum = try fields.text("sha256")
    position = try fields.optional("position") { key throws(ExportLineError) in
      try fields.require(key, ExportPosition(fields.text(key)))
    }
  }
}
