import EventLoop
import ExactText
import Gossip
import Wire

/// A request on `LinkChannel.majority`. These bypass the member list, so that a voter which gossip takes for failed is
/// still asked.
enum MajorityMessage: Sendable {
  /// The response is a `VoteResponse`, or empty while the receiver does not follow the rules.
  case renew(Renewal, isStopping: Bool, unfinishedJobs: Int?)
  /// The response has the receiver's records for these subjects, unless they have these versions.
  case read([RecordVersion])
  /// The receiver merges and saves records, and responds with an empty list of them.
  case store([Record])
}

struct RecordVersion: Sendable {
  let subject: Record.Subject
  /// 0 without a record.
  let version: UInt64
}

struct VoteResponse: Sendable {
  let vote: Vote
  let isStopping: Bool
}

// MARK: Wire encodings

extension MajorityMessage: WireValue {
  func encode(into writer: inout WireWriter) {
    switch self {
    case .renew(let renewal, let isStopping, let unfinishedJobs):
      writer.addInteger(1 as UInt8)
      writer.add(each: renewal.node.rawValue, renewal.run, renewal.digest, renewal.hasLease, renewal.isRestarting)
      writer.add(each: renewal.suspects.map(\.rawValue), renewal.absent.map(\.rawValue), isStopping, unfinishedJobs)
    case .read(let versions):
      writer.addInteger(2 as UInt8)
      writer.add(versions)
    case .store(let records):
      writer.addInteger(3 as UInt8)
      writer.addRaw(Record.encoded(records))
    }
  }

  init(from reader: inout WireReader) throws(MalformedWire) {
    switch try reader.integer(UInt8.self) {
    case 1:
      let renewal = Renewal(
        node: MemberName(try reader.value()), run: try reader.value(), digest: try reader.value(),
        hasLease: try reader.value(), isRestarting: try reader.value(), suspects: try reader.names(),
        absent: try reader.names())
      self = .renew(renewal, isStopping: try reader.value(), unfinishedJobs: try reader.value())
    case 2: self = .read(try reader.value())
    case 3:
      guard let records = try? Record.decode(Array(try reader.raw(reader.remaining))) else {
        throw MalformedWire("invalid records")
      }
      self = .store(records)
    default: throw MalformedWire("an unknown request to a voter")
    }
  }
}

extension RecordVersion: WireValue {
  func encode(into writer: inout WireWriter) {
    writer.addInteger(subject.kind.rawValue)
    writer.add(each: subject.name.rawValue, version)
  }

  init(from reader: inout WireReader) throws(MalformedWire) {
    subject = Record.Subject(
      kind: RecordKind(rawValue: try reader.integer()), name: ExactText(try reader.value(String.self)))
    version = try reader.value()
  }
}

extension VoteResponse: WireValue {
  func encode(into writer: inout WireWriter) {
    writer.add(each: vote.run, vote.digest, vote.isGranted, vote.isRestarting, vote.silent.map(\.rawValue))
    let heard = vote.heard.sorted { $0.key < $1.key }
    writer.add(each: heard.map(\.key.rawValue), heard.map(\.value))
    writer.add(absences: vote.absences)
    writer.add(isStopping)
  }

  init(from reader: inout WireReader) throws(MalformedWire) {
    var vote = Vote(run: try reader.value(), digest: try reader.value())
    (vote.isGranted, vote.isRestarting, vote.silent) = (try reader.value(), try reader.value(), try reader.names())
    vote.heard = Dictionary(zip(try reader.names(), try reader.value([UInt64].self))) { $1 }
    vote.absences = try reader.absences()
    self.init(vote: vote, isStopping: try reader.value())
  }
}

extension Majority.Kept {
  /// As the value of an environment variable: the end of the lease, and `CAUSE:RUN:NAME` for each absence, one to a line.
  package var text: String {
    let lines = absences.map { "\($0.value.cause.rawValue):\($0.value.run):\($0.key)" }
    return (["\(Int64(leaseEnd / .milliseconds(1)))"] + lines.sorted()).joined(separator: "\n")
  }

  package init?(text: String) {
    let lines = text.utf8.split(separator: UInt8(ascii: "\n"))
    guard let end = lines.first.flatMap({ Int64(Substring($0)) }) else { return nil }
    var absences: [MemberName: Absence] = [:]
    for line in lines.dropFirst() {
      let parts = line.split(separator: UInt8(ascii: ":"), maxSplits: 2).map { String(decoding: $0, as: UTF8.self) }
      guard parts.count == 3, let cause = UInt8(parts[0]).flatMap(Absence.Cause.init), let run = UInt64(parts[1]) else {
        continue
      }
      absences[MemberName(parts[2])] = Absence(cause, run: run)
    }
    self.init(leaseEnd: .milliseconds(end), absences: absences)
  }
}

extension WireWriter {
  fileprivate mutating func add(absences: [MemberName: Absence]) {
    let all = absences.sorted { $0.key < $1.key }
    add(each: all.map(\.key.rawValue), all.map { Int($0.value.cause.rawValue) }, all.map(\.value.run))
  }
}

extension WireReader {
  fileprivate mutating func names() throws(MalformedWire) -> [MemberName] {
    try value([String].self).map { MemberName($0) }
  }

  fileprivate mutating func absences() throws(MalformedWire) -> [MemberName: Absence] {
    let (names, causes, runs) = (try names(), try value([Int].self), try value([UInt64].self))
    var absences: [MemberName: Absence] = [:]
    for (name, (cause, run)) in zip(names, zip(causes, runs)) {
      absences[name] = UInt8(exactly: cause).flatMap(Absence.Cause.init).map { Absence($0, run: run) }
    }
    return absences
  }
}
