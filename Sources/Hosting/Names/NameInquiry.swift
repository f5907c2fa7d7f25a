import Cluster
import ExactText
import JobModel

/// Asks a peer whether ids and unique keys are free.
struct NameInquiry: Sendable {
  let asker: NodeName
  /// The mark in the peer's last reply, which the asker had before it sent this inquiry to any peer.
  let since: NameLedger.Mark?
  let claims: [NameClaim]
}

/// The response to a `NameInquiry`.
struct NameReply: Sendable {
  /// `nil` from a node with a shared store.
  var mark: NameLedger.Mark?
  /// Whether the peer knows which jobs have left it since the inquiry's mark. If not, all peers must be asked again.
  var isComplete = true
  /// By the index of the claim.
  var obstacles: [Int: NameObstacle] = [:]
}

// MARK: Wire encodings

extension NameLedger.Mark: WireValue {
  func encode(into writer: inout WireWriter) {
    writer.add(process)
    writer.add(departures)
  }
  init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(process: try reader.value(), departures: try reader.value())
  }
}

extension NameInquiry: WireValue {
  func encode(into writer: inout WireWriter) {
    writer.add(asker)
    writer.add(since)
    writer.addInteger(UInt32(claims.count))
    for claim in claims {
      writer.add(claim.id)
      writer.add(claim.key?.job)
      guard let claim = claim.key else { continue }
      writer.add(claim.runner)
      writer.add(claim.key.key.rawValue)
      writer.add(JobStatus.allCases.filter(claim.key.states.contains))
      writer.add(claim.key.seconds)
    }
  }

  init(from reader: inout WireReader) throws(MalformedWire) {
    let (asker, since): (NodeName, NameLedger.Mark?) = (try reader.value(), try reader.value())
    var claims: [NameClaim] = []
    for _ in 0..<(try reader.integer(UInt32.self)) {
      claims.append(NameClaim(id: try reader.value(JobID?.self), key: try Self.keyClaim(from: &reader)))
    }
    self.init(asker: asker, since: since, claims: claims)
  }

  private static func keyClaim(from reader: inout WireReader) throws(MalformedWire) -> KeyClaim? {
    guard let job = try reader.value(JobID?.self) else { return nil }
    let runner: RunnerName = try reader.value()
    let key = UniqueKey(
      key: ExactText(try reader.value(String.self)), states: Set(try reader.value([JobStatus].self)),
      seconds: try reader.value())
    // Far above what the API accepts, and small enough for date arithmetic.
    guard (0...1e12).contains(key.seconds) else { throw MalformedWire("an invalid time window") }
    return KeyClaim(job: job, runner: runner, key: key)
  }
}

extension NameReply: WireValue {
  func encode(into writer: inout WireWriter) {
    writer.add(mark)
    writer.add(isComplete)
    writer.addInteger(UInt32(obstacles.count))
    for (index, obstacle) in obstacles.sorted(by: { $0.key < $1.key }) {
      writer.addInteger(UInt32(index))
      switch obstacle {
      case .job: writer.addInteger(1 as UInt8)
      case .busy: writer.addInteger(2 as UInt8)
      case .keyHolder(let id):
        writer.addInteger(3 as UInt8)
        writer.add(id)
      }
    }
  }

  init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(mark: try reader.value(NameLedger.Mark?.self), isComplete: try reader.value())
    for _ in 0..<(try reader.integer(UInt32.self)) {
      let index = Int(try reader.integer(UInt32.self))
      switch try reader.integer(UInt8.self) {
      case 1: obstacles[index] = .job
      case 2: obstacles[index] = .busy
      case 3: obstacles[index] = .keyHolder(try reader.value())
      default: throw MalformedWire("an unknown obstacle")
      }
    }
  }
}
