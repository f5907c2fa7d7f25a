/// Assembles a peer's requests and admits them within `LinkLimits`.
///
/// Requests over the limits are refused. A peer that keeps starting split requests without completing or cancelling the
/// refused ones causes a `LinkFault`, which ends the link.
struct InboundRequests {
  /// What the link must do after a request frame.
  enum Action: Equatable {
    case serve([UInt8])
    case refuse, wait
  }

  /// A request that has not arrived completely.
  struct Arriving {
    /// Whether the request was refused. Its pieces are then counted and discarded until it ends or is cancelled.
    var isRefused = false
    var message: Assembly
    /// How many bytes of `LinkLimits.requestBytes` it takes.
    let length: Int
  }

  private let limits: LinkLimits
  /// The incomplete requests, by call number.
  private(set) var arriving: [UInt64: Arriving] = [:]
  /// The tasks of the requests that are executing and have not been cancelled.
  private var serving: [UInt64: Task<Void, Never>] = [:]
  /// The number of executing requests, including cancelled ones.
  private(set) var running = 0
  /// The total size of all admitted requests.
  private(set) var requestBytes = 0

  init(_ limits: LinkLimits) { self.limits = limits }

  var isEmpty: Bool { serving.isEmpty && arriving.isEmpty }

  /// - Parameter backlog: the size of the responses that wait to be sent to this peer.
  mutating func arrived(_ call: UInt64, whole message: [UInt8], backlog: Int) throws(LinkFault) -> Action {
    try checkIsNew(call)
    guard hasCapacity(for: message.count, backlog) else { return .refuse }
    requestBytes += message.count
    return .serve(message)
  }

  /// Admits or refuses a split request on its first frame.
  mutating func arrived(_ call: UInt64, start: [UInt8], backlog: Int) throws(LinkFault) -> Action {
    try checkIsNew(call)
    // A refused request stays in `arriving` until the peer completes or cancels it, so a well-behaved peer can exceed
    // `limits.serving` here. Only twice that number counts as a protocol violation.
    guard arriving.count < 2 * limits.serving else { throw LinkFault(reason: "too many incomplete requests") }
    var message = try Assembly(start)
    let length = message.bytes.count + message.missing
    guard message.missing > 0 else { throw LinkFault(reason: "a start frame that holds a whole message") }
    if hasCapacity(for: length, backlog) {
      requestBytes += length
      arriving[call] = Arriving(message: message, length: length)
      return .wait
    } else {
      message.forget()
      arriving[call] = Arriving(isRefused: true, message: message, length: 0)
      return .refuse
    }
  }

  mutating func arrived(_ call: UInt64, piece: [UInt8]) throws(LinkFault) -> Action {
    guard let isRefused = arriving[call]?.isRefused else { throw .missingStart }
    if isRefused { try arriving[call]!.message.drop(piece.count) } else { try arriving[call]!.message.add(piece) }
    guard arriving[call]!.message.missing == 0 else { return .wait }
    let message = arriving.removeValue(forKey: call)!.message
    return isRefused ? .wait : .serve(message.bytes)
  }

  private func checkIsNew(_ call: UInt64) throws(LinkFault) {
    guard serving[call] == nil, arriving[call] == nil else {
      throw LinkFault(reason: "a duplicate call number")
    }
  }

  private func hasCapacity(for bytes: Int, _ backlog: Int) -> Bool {
    running + arriving.count < limits.serving && requestBytes + bytes <= limits.requestBytes
      && backlog <= limits.answerBytes
  }

  mutating func started(_ call: UInt64, _ task: Task<Void, Never>) {
    running += 1
    serving[call] = task
  }

  /// - Returns: whether to respond, which is not so if the call was cancelled or the link ended.
  mutating func finished(_ call: UInt64, bytes: Int) -> Bool {
    running -= 1
    requestBytes -= bytes
    return serving.removeValue(forKey: call) != nil
  }

  /// Drops a request and returns its task, for the caller to cancel.
  mutating func remove(_ call: UInt64) -> Task<Void, Never>? {
    if let request = arriving.removeValue(forKey: call) { requestBytes -= request.length }
    return serving.removeValue(forKey: call)
  }

  /// Drops all requests and returns their tasks, for the caller to cancel.
  mutating func removeAll() -> [Task<Void, Never>] {
    defer { (serving, arriving) = ([:], [:]) }
    return Array(serving.values)
  }
}
