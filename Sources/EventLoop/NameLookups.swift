import CLibUV
import Glibc

/// Resolves host names for one loop. Concurrent lookups of a name are merged, and excess lookups are queued.
///
/// getaddrinfo(3) cannot be interrupted and, with a name server down, blocks for the timeouts of resolv.conf(5): half a
/// minute or more. Each lookup therefore runs on a dedicated thread (`OwnThread`).
actor NameLookups {
  typealias Answer = Result<[SocketAddress], UVError>

  /// The thread limit. It is generous because a thread costs only memory and stalled lookups should not delay others.
  static let maximumThreads = 16

  private unowned let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let lookUp: @Sendable (String) -> Answer
  /// The running and queued lookups, keyed by the name's UTF-8 bytes.
  private var pending: [[UInt8]: Promise<Answer>] = [:]
  private var queuedNames: [String] = []
  private var runningThreads = 0

  /// - Parameters:
  ///   - loop: the owner of this resolver.
  ///   - lookUp: the blocking lookup function, which tests replace.
  init(on loop: EventLoop, by lookUp: @escaping @Sendable (String) -> Answer = NameLookups.getAddresses) {
    self.loop = loop
    self.lookUp = lookUp
  }

  /// The addresses of a name, without a port.
  /// - Throws: `UVError.cancelled` when the task is cancelled; the look-up goes on for others.
  func addresses(of name: String) async throws(UVError) -> [SocketAddress] {
    let key = Array(name.utf8)
    let answer = pending[key] ?? Promise(on: loop)
    if pending.updateValue(answer, forKey: key) == nil {
      queuedNames.append(name)
      startNext()
    }
    guard let answer = await answer.valueUnlessCancelled() else {
      throw UVError(code: UVError.cancelled, operation: Self.operation(name))
    }
    return try answer.get()
  }

  /// Starts the next queued lookup if the thread limit allows it.
  private func startNext() {
    guard runningThreads < Self.maximumThreads, !queuedNames.isEmpty else { return }
    runningThreads += 1
    let name = queuedNames.removeFirst()
    let error = OwnThread.start("hero-dns") { [loop, lookUp] in
      let answer = lookUp(name)
      // Dropped when the loop has ended meanwhile.
      loop.execute { self.assumeIsolated { $0.finished(name, answer) } }
    }
    if error != 0 { finished(name, .failure(UVError(code: -error, operation: Self.operation(name)))) }
  }

  private func finished(_ name: String, _ answer: Answer) {
    runningThreads -= 1
    pending.removeValue(forKey: Array(name.utf8))?.resolve(answer)
    startNext()
  }

  private static func operation(_ name: String) -> String { "look up the host \"\(name)\"" }

  // MARK: getaddrinfo

  @Sendable static func getAddresses(of name: String) -> Answer {
    var hints = addrinfo()
    hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
    var list: UnsafeMutablePointer<addrinfo>?
    let error = getaddrinfo(name, nil, &hints, &list)
    guard error == 0 else { return .failure(UVError(code: code(of: error), operation: operation(name))) }
    defer { freeaddrinfo(list) }
    var addresses: [SocketAddress] = []
    var next = list
    while let entry = next {
      if let address = SocketAddress(entry.pointee.ai_addr), !addresses.contains(address) { addresses.append(address) }
      next = entry.pointee.ai_next
    }
    return .success(addresses)
  }

  private static func code(of error: Int32) -> Int32 {
    switch error {
    case EAI_AGAIN: UV_EAI_AGAIN.rawValue
    case EAI_NONAME: UV_EAI_NONAME.rawValue
    case EAI_MEMORY: UV_EAI_MEMORY.rawValue
    default: UV_EAI_FAIL.rawValue
    }
  }
}
