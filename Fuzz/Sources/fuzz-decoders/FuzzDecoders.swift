// What a stranger or a broken peer may send, given to everything that reads it. Nothing may crash, and what is read
// must say the same when it is written again. libFuzzer (llvm.org/docs/LibFuzzer.html) brings the bytes, and the main
// function; the first byte says who reads the rest.

import COpenSSL

@testable import Catalog
@testable import Cluster
@testable import Configuration
@testable import Gossip
@testable import JobModel
@testable import Supervisor
@testable import SupervisorAPI
@testable import TLS

@_cdecl("LLVMFuzzerTestOneInput")
public func fuzz(_ start: UnsafePointer<UInt8>, _ count: Int) -> CInt {
  guard count > 0 else { return 0 }
  let bytes = Array(UnsafeBufferPointer(start: start + 1, count: count - 1))
  switch start[0] % 10 {
  case 0:
    if let packet = try? Packet(decoding: bytes) { precondition((try? Packet(decoding: packet.encoded())) == packet) }
  case 1:
    if let state = try? MembershipState(decoding: bytes) {
      precondition((try? MembershipState(decoding: state.encoded())) == state)
    }
  case 2: frames(bytes)
  case 3: introductions(bytes)
  case 4: values(bytes)
  case 5: membership(bytes)
  case 6:
    if let records = try? Record.decode(bytes) { precondition(Record.encoded(records) == bytes, "\(records)") }
    // The body of a key's record, which any member may write.
    if let key = CreatedKey(body: bytes) { precondition(key.body == bytes, "\(key)") }
  case 8: schedules(bytes)
  case 9: credentials(bytes)
  default: precondition(keyring.open(bytes) == nil, "bytes of a stranger were opened")
  }
  return 0
}

/// libFuzzer's own entrance for programs that have a main function.
@_silgen_name("LLVMFuzzerRunDriver")
private func runDriver(
  _ count: UnsafeMutablePointer<CInt>,
  _ arguments: UnsafeMutablePointer<UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>>,
  _ body: @convention(c) (UnsafePointer<UInt8>, Int) -> CInt
) -> CInt

/// SwiftPM makes this the program's main function.
@_cdecl("fuzz_decoders_main")
public func run(_ count: CInt, _ arguments: UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>) -> CInt {
  var (count, arguments) = (count, arguments)
  return runDriver(&count, &arguments) { fuzz($0, $1) }
}

private let keyring = try! Keyring(keys: [[UInt8](repeating: 7, count: 32)], cluster: "fuzz")

/// Bodies of records, which any member may write, and the arithmetic that a node does with them.
private func schedules(_ bytes: [UInt8]) {
  let name = ScheduleName(trusted: "s")
  if let schedule = Schedule(name: name, body: bytes), let time = schedule.next(after: 1_800_000_000) {
    _ = schedule.job(at: time)
  }
  if let firing = Firing(body: bytes) { _ = Schedule.id(of: name, at: firing.jobTime) }
  _ = try? CronExpression(String(decoding: bytes, as: UTF8.self))
}

/// A file of cluster keys, and a certificate that has these bytes as its subject and as its alternative names.
private func credentials(_ bytes: [UInt8]) {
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
private func frames(_ bytes: [UInt8]) {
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
  precondition(cut(bytes.count + 1) == cut(3), "a stream reads differently when it is cut")
  if var assembly = try? Assembly(Array(bytes.prefix(64))) { try? assembly.add(bytes.dropFirst(64)) }
}

/// What a peer says first, whole and byte by byte; what comes behind it stays.
private func introductions(_ bytes: [UInt8]) {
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
}

/// Arguments and answers of distributed calls, which only peers can send.
private func values(_ bytes: [UInt8]) {
  func read<Value: WireValue & Equatable>(_ type: Value.Type) {
    guard let value = try? Value(wireBytes: bytes) else { return }
    // Not a number is not equal to itself.
    guard value == value else { return }
    precondition((try? Value(wireBytes: value.wireBytes)) == value, "\(value)")
  }
  read(JobRecord.self)
  read(ReleaseRequest.self)
  read(Release.self)
  read(JobScope.self)
  read(JobPage.self)
  read(JobQuery.self)
  read(SupervisorError.self)
  read([RegisteredRunner].self)
  read([RunnerStatus].self)
  read(Hello.self)
}
