import Wire

// Domain errors keep their type across a peer link: each is encoded as a case number and its associated values.

extension SupervisorError: WireError {
  public func encode(into writer: inout WireWriter) {
    switch self {
    case .runnerNotFound(let name): writer.addCase(1, name)
    case .queueConflict(let name, let queue): writer.addCase(2, name, queue)
    case .runnerState(let name, let state, let reason): writer.addCase(3, name, state, reason)
    case .executorNotAllowed(let executor, let runner, let allowed): writer.addCase(4, executor, runner, allowed)
    case .invalidJob(let field, let reason): writer.addCase(5, field, reason)
    case .stopping: writer.addCase(6)
    case .joining: writer.addCase(7)
    case .ownerUnreachable(let nodes, let reason): writer.addCase(8, nodes, reason)
    // `callLost` is sent as `ownerUnreachable`, because the lost call was one that
    // this node made to a third node; `callLost` would tell the peer that its own call to this node was lost.
    case .callLost(let node, let reason): writer.addCase(8, [node], reason)
    case .moving(let id, let node): writer.addCase(9, id, node)
    case .nodeUnavailable(let node, let reason): writer.addCase(10, node, reason)
    case .nodeNotReached(let node, let reason): writer.addCase(12, node, reason)
    case .outOfScope(let id): writer.addCase(13, id)
    case .leaseOver(let id): writer.addCase(14, id)
    case .duplicate(let id): writer.addCase(15, id)
    case .noMajority(let nodes): writer.addCase(16, nodes)
    case .nameHeld(let id, let nodes): writer.addCase(17, id, nodes)
    case .store(let error): writer.addCase(11, error)
    }
  }

  public init(from reader: inout WireReader) throws(MalformedWire) {
    switch try reader.integer(UInt8.self) {
    case 1: self = .runnerNotFound(try reader.value())
    case 2: self = .queueConflict(try reader.value(), try reader.value())
    case 3: self = .runnerState(try reader.value(), try reader.value(), try reader.value())
    case 4: self = .executorNotAllowed(try reader.value(), try reader.value(), allowed: try reader.value())
    case 5: self = .invalidJob(field: try reader.value(), reason: try reader.value())
    case 6: self = .stopping
    case 7: self = .joining
    case 8: self = .ownerUnreachable(try reader.value(), try reader.value())
    case 9: self = .moving(try reader.value(), to: try reader.value())
    case 10: self = .nodeUnavailable(try reader.value(), try reader.value())
    case 11: self = .store(try reader.value())
    case 13: self = .outOfScope(try reader.value())
    case 14: self = .leaseOver(try reader.value())
    case 12: self = .nodeNotReached(try reader.value(), try reader.value())
    case 15: self = .duplicate(of: try reader.value())
    case 16: self = .noMajority(try reader.value())
    case 17: self = .nameHeld(try reader.value(), by: try reader.value())
    default: throw MalformedWire("an unknown error")
    }
  }
}

extension JobStoreError: WireValue {
  public func encode(into writer: inout WireWriter) {
    switch self {
    case .notFound(let id): writer.addCase(1, id)
    case .conflict(let id): writer.addCase(2, id)
    case .wrongState(let id, let status): writer.addCase(3, id, status)
    case .unavailable(let reason, let milliseconds): writer.addCase(4, reason, milliseconds)
    case .invalidCursor(let cursor): writer.addCase(5, cursor)
    case .cancelled: writer.addCase(6)
    case .fenced(let id): writer.addCase(7, id)
    }
  }

  public init(from reader: inout WireReader) throws(MalformedWire) {
    switch try reader.integer(UInt8.self) {
    case 1: self = .notFound(try reader.value())
    case 2: self = .conflict(try reader.value())
    case 3: self = .wrongState(try reader.value(), try reader.value())
    case 4: self = .unavailable(try reader.value(), retryAfterMilliseconds: try reader.value())
    case 5: self = .invalidCursor(try reader.value())
    case 6: self = .cancelled
    case 7: self = .fenced(try reader.value())
    default: throw MalformedWire("an unknown error of the store")
    }
  }
}

extension WireWriter {
  fileprivate mutating func addCase(_ number: UInt8, _ values: any WireValue...) {
    addInteger(number)
    for value in values { value.encode(into: &self) }
  }
}
