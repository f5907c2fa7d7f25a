// What a stranger or a broken peer may send, given to everything that reads it. Nothing may crash, and what is read
// must say the same when it is written again. The bytes come from `CorpusTests`, or from libFuzzer (scripts/fuzz).

import COpenSSL
import Supervisor

@testable import Catalog
@testable import Cluster
@testable import Gossip
@testable import Hosting
@testable import JobModel
@testable import NodeSettings
@testable import Registry
@testable import Runners
@testable import SupervisorAPI
@testable import TLS

/// The first byte of an input selects who reads the rest: "A" the first case, "B" the second. Add new cases at the end.
enum FuzzTarget: CaseIterable {
  case packet, state, frames, introduction, values, membership, records, sealed, schedule, credentials
  case service, template, webhook, file, deployment, note, spool, plan, variables

  init(_ byte: UInt8) { self = Self.allCases[Int(byte &- UInt8(ascii: "A")) % Self.allCases.count] }

  static func run(_ input: [UInt8]) {
    if let first = input.first { FuzzTarget(first).read(Array(input.dropFirst())) }
  }

  /// Returns false if the decoders refused the bytes.
  @discardableResult
  func read(_ bytes: [UInt8]) -> Bool {
    switch self {
    case .packet:
      guard let packet = try? Packet(decoding: bytes) else { return false }
      precondition((try? Packet(decoding: packet.encoded())) == packet)
    case .state:
      guard let state = try? MembershipState(decoding: bytes) else { return false }
      precondition((try? MembershipState(decoding: state.encoded())) == state)
    case .frames: return readFrames(bytes)
    case .introduction: return readIntroduction(bytes)
    case .values: return readValues(bytes)
    case .membership: playMembership(bytes)
    case .records:
      let (records, key) = (try? Record.decode(bytes), CreatedKey(body: bytes))
      if let records { precondition(Record.encoded(records) == bytes, "\(records)") }
      // The body of a key's record, which any member may write.
      if let key { precondition(key.body == bytes, "\(key)") }
      return records != nil || key != nil
    case .sealed: precondition(keyring.open(bytes) == nil, "bytes of a stranger were opened")
    case .schedule: return readSchedule(bytes)
    case .credentials: readCredentials(bytes)
    case .service: return readService(bytes)
    case .template: return readTemplate(bytes)
    case .webhook: return readWebhook(bytes)
    case .file: return readFile(bytes)
    case .deployment: return readDeployment(bytes)
    case .plan: return readPlan(bytes)
    case .variables: return readVariables(bytes)
    case .note: return readNote(bytes)
    case .spool: return readSpoolFile(bytes)
    }
    return true
  }
}

private let keyring = try! Keyring(keys: [[UInt8](repeating: 7, count: 32)], cluster: "fuzz")

/// Bodies of records, which any member may write, and the arithmetic that a node does with them.
private func readSchedule(_ bytes: [UInt8]) -> Bool {
  let name = ScheduleName(trusted: "s")
  let schedule = Schedule(name: name, body: bytes)
  if let schedule, let time = schedule.next(after: 1_800_000_000) {
    _ = schedule.job(at: time)
  }
  if let firing = Firing(body: bytes) { _ = Schedule.id(of: name, at: firing.jobTime) }
  let cron = try? CronExpression(String(decoding: bytes, as: UTF8.self))
  return schedule != nil || cron != nil
}

/// A file of cluster keys, and a certificate that has these bytes as its subject and as its alternative names.
private func readCredentials(_ bytes: [UInt8]) {
  let text = String(decoding: bytes, as: UTF8.self)
  _ = try? ClusterKeys.parse(text)
  let certificate = Certificate(owning: X509_new())
  X509_NAME_add_entry_by_NID(
    X509_get_subject_name(certificate.raw), NID_commonName, V_ASN1_UTF8STRING, bytes, Int32(bytes.count), -1, 0)
  let value = ASN1_OCTET_STRING_new()
  ASN1_OCTET_STRING_set(value, bytes, Int32(bytes.count))
  let names = X509_EXTENSION_create_by_NID(nil, NID_subject_alt_name, 0, value)
  X509_add_ext(certificate.raw, names, -1)
  _ = (certificate.subject, certificate.alternativeNames, certificate.isFor("n1"), certificate.isFor(text))
  X509_EXTENSION_free(names)
  ASN1_OCTET_STRING_free(value)
  ERR_clear_error()
}

/// A stream cut anywhere gives the same frames.
private func readFrames(_ bytes: [UInt8]) -> Bool {
  func cut(_ size: Int) -> [[UInt8]] {
    var buffer = FrameBuffer()
    var frames: [[UInt8]] = []
    var rest = bytes[...]
    while !rest.isEmpty {
      let part = Array(rest.prefix(size))
      rest = rest.dropFirst(size)
      let isFine = part.withUnsafeBytes { part in
        do throws(LinkFault) {
          try buffer.feed(part) { (frame) throws(LinkFault) in
            _ = try? Frame(frame)
            frames.append(Array(frame))
          }
          return true
        } catch {
          return false
        }
      }
      if !isFine { break }
    }
    return frames
  }
  let whole = cut(bytes.count + 1)
  precondition(whole == cut(3), "a stream reads differently when it is cut")
  if var assembly = try? Assembly(Array(bytes.prefix(64))) { try? assembly.add(bytes.dropFirst(64)) }
  return !whole.isEmpty
}

/// What a peer says first, whole and byte by byte; what comes behind it stays.
private func readIntroduction(_ bytes: [UInt8]) -> Bool {
  func take(_ size: Int) -> (Hello, rest: [UInt8])? {
    var buffer: [UInt8] = []
    var rest = bytes[...]
    while !rest.isEmpty {
      buffer += rest.prefix(size)
      rest = rest.dropFirst(size)
      do {
        if let hello = try Hello.take(from: &buffer) { return (hello, buffer + rest) }
      } catch {
        return nil
      }
    }
    return nil
  }
  let (whole, pieces) = (take(bytes.count + 1), take(1))
  precondition(whole?.0 == pieces?.0 && whole?.rest == pieces?.rest, "an introduction reads differently when it is cut")
  return whole != nil
}

/// Arguments and answers of distributed calls, which only peers can send.
private func readValues(_ bytes: [UInt8]) -> Bool {
  var isRead = false
  func read<Value: WireValue & Equatable>(_ type: Value.Type) {
    guard let value = try? Value(wireBytes: bytes) else { return }
    isRead = true
    // Not a number is not equal to itself.
    guard value == value else { return }
    precondition((try? Value(wireBytes: value.wireBytes)) == value, "\(value)")
  }
  read(JobRecord.self)
  read(TransferRequest.self)
  read(TransferBatch.self)
  read(JobScope.self)
  read(JobPage.self)
  read(JobQuery.self)
  read(SupervisorError.self)
  read([RegisteredRunner].self)
  read([RunnerStatus].self)
  read(Hello.self)
  return isRead
}
