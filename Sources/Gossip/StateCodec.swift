import ExactText

// Updates, claims and the whole state as bytes. Sizes are in parentheses; a string follows its one-byte length.
//
//   update:  state (1)  [age in seconds (4), if failed or left]  incarnation (8)  name  address  api  zone  version
//            flags (1: draining)  lowest and highest protocol (1, 1)  process start in ms since 1970 (8)  source
//   claim:   state (1)  [age in seconds (4), if removed]  epoch (8)  revision (8)  runner  queue  owner
//   state:   format (1)  count of updates (4)  updates …  count of claims (4)  claims …
//            count of records (4)  records … (`RecordCodec.swift`)

extension MembershipState {
  /// The version of the encoding, sent as its first byte.
  static let format: UInt8 = 2

  /// The size of `encoded()` in bytes, computed without encoding.
  package var encodedSize: Int {
    // 13 bytes: the format and three counts of four bytes.
    updates.reduce(13) { $0 + $1.encodedSize } + claims.reduce(0) { $0 + $1.encodedSize }
      + records.reduce(0) { $0 + $1.encodedSize }
  }

  /// Returns the wire encoding for a push-pull.
  public func encoded() -> [UInt8] {
    var writer = ByteWriter()
    writer.add(Self.format)
    writer.add(updates, count: UInt32.self)
    writer.add(claims, count: UInt32.self)
    writer.add(records, count: UInt32.self)
    return writer.bytes
  }

  /// Decodes the output of `encoded()`.
  /// - Throws: `MalformedPacket` for any invalid input.
  public init(decoding bytes: [UInt8]) throws(MalformedPacket) {
    var reader = ByteReader(bytes)
    guard try reader.byte() == Self.format else { throw MalformedPacket("unknown format") }
    self.init()
    updates = try reader.items(count: UInt32.self)
    claims = try reader.items(count: UInt32.self)
    records = try reader.items(count: UInt32.self)
    guard reader.isAtEnd else { throw MalformedPacket("bytes after the end") }
  }
}

extension MemberUpdate: GossipItem {
  /// The largest accepted incarnation, epoch or revision. It leaves headroom for increments.
  static let maximumCounter = UInt64.max / 2
  /// The encoded size with one-byte names and a one-byte address.
  static let smallestSize = 29

  var subject: MemberName { name }

  var encodedSize: Int {
    // `smallestSize` already includes one byte each of name, address and source. The age takes 4.
    Self.smallestSize - 3 + (isGone ? 4 : 0) + name.rawValue.utf8.count + profile.address.rawValue.utf8.count
      + profile.api.utf8.count + profile.zone.utf8.count + profile.version.utf8.count + source.rawValue.utf8.count
  }

  func encode(into writer: inout ByteWriter) {
    writer.add(state.rawValue)
    if isGone { writer.add(age) }
    writer.add(incarnation.rawValue)
    for text in [name.rawValue, profile.address.rawValue, profile.api, profile.zone, profile.version] {
      writer.add(text)
    }
    writer.add(profile.isDraining ? 1 : 0 as UInt8)
    writer.add(profile.protocols.lowerBound)
    writer.add(profile.protocols.upperBound)
    writer.add(profile.startedAt)
    writer.add(source.rawValue)
  }

  init(from reader: inout ByteReader) throws(MalformedPacket) {
    guard let state = MemberState(rawValue: try reader.byte()) else { throw MalformedPacket("unknown state") }
    let age = state == .failed || state == .left ? try reader.integer() as UInt32 : 0
    let incarnation = Incarnation(try reader.counter())
    let name = try reader.name()
    var profile = MemberProfile(
      address: try reader.address(), api: try reader.string(atMost: MemberProfile.maximumAPIBytes),
      zone: try reader.string(atMost: MemberProfile.maximumTextBytes),
      version: try reader.string(atMost: MemberProfile.maximumTextBytes))
    profile.isDraining = try reader.flag()
    let (lowest, highest) = (try reader.byte(), try reader.byte())
    guard lowest <= highest else { throw MalformedPacket("an empty range of versions") }
    profile.protocols = lowest...highest
    profile.startedAt = try reader.integer()
    self.init(name: name, state: state, incarnation: incarnation, profile: profile, source: try reader.name())
    self.age = age
  }
}

extension RunnerClaim: GossipItem {
  /// The encoded size with one-byte names.
  static let smallestSize = 23

  var subject: ExactText { ExactText(runner) }

  var encodedSize: Int {
    // `smallestSize` already includes one byte of each of the three names. The age takes 4.
    Self.smallestSize - 3 + (state == .removed ? 4 : 0) + runner.utf8.count + queue.utf8.count
      + owner.rawValue.utf8.count
  }

  func encode(into writer: inout ByteWriter) {
    writer.add(state.rawValue)
    if state == .removed { writer.add(age) }
    writer.add(epoch)
    writer.add(revision)
    writer.add(runner)
    writer.add(queue)
    writer.add(owner.rawValue)
  }

  init(from reader: inout ByteReader) throws(MalformedPacket) {
    guard let state = RunnerClaimState(rawValue: try reader.byte()) else { throw MalformedPacket("unknown state") }
    let age = state == .removed ? try reader.integer() as UInt32 : 0
    let (epoch, revision) = (try reader.counter(), try reader.counter())
    let runner = try reader.nonEmptyString(atMost: Self.maximumNameBytes)
    let queue = try reader.nonEmptyString(atMost: Self.maximumNameBytes)
    self.init(runner: runner, queue: queue, owner: try reader.name(), epoch: epoch, revision: revision, state: state)
    self.age = age
  }
}
