import CLibPQ
import DequeModule
import EventLoop
import Glibc

/// One connection to PostgreSQL: libpq in pipeline mode, with its socket watched by the loop.
///
/// A call sends all its statements at once and awaits their results together, so a transaction costs one round trip
/// (libpq documentation, "Pipeline Mode", "Asynchronous Command Processing"). Once the connection has ended, every call
/// fails. Use it on its loop only.
final class PostgresConnection: @unchecked Sendable {
  // @unchecked: used on the loop's thread only; opening happens on another thread before anyone has it.

  typealias Answer = Result<[QueryResult], PostgresError>

  /// Statements that are sent together, and the caller that waits for their results or a timeout.
  private final class Call {
    let statements: [Statement]
    let isRead: Bool
    private var continuation: CheckedContinuation<Answer, Never>?
    private var timer: Timer?

    init(_ statements: [Statement], isRead: Bool, _ continuation: CheckedContinuation<Answer, Never>) {
      self.isRead = isRead
      self.statements = statements
      self.continuation = continuation
    }

    func setTimeout(_ time: Duration, on loop: EventLoop, _ expired: @escaping () -> Void) {
      timer = timer ?? Timer(on: loop)
      timer!.schedule(timeout: time, expired)
    }

    var isAnswered: Bool { continuation == nil }

    func answer(_ answer: Answer) {
      timer.take()?.close()
      continuation.take()?.resume(returning: answer)
    }
  }

  /// The call in flight and its results so far.
  private struct Flight {
    let call: Call
    let began: ContinuousClock.Instant
    /// The messages that still await their results, in order: the statement's name for a request to prepare it, or
    /// `nil` for a request to execute one.
    var messages: Deque<String?>
    var results: [QueryResult] = []
    var error: PostgresError?
    /// The server's warning that the transaction has committed without waiting for the standby.
    var cancelledWait: String?
  }

  let loop: EventLoop
  /// The host and port that libpq chose from the connection string.
  let hostAndPort: String
  /// The backend process ID announced in the handshake. Behind a pooler it differs from `pg_backend_pid()`.
  let announcedBackendPID: Int64
  /// Freed when the connection ends, so check `end` before each use.
  private let handle: OpaquePointer
  private let watch: DescriptorWatch
  private var waiting: Deque<Call> = []
  private var flight: Flight?
  /// The SQL of the prepared statements, by name.
  private var prepared: [String: String] = [:]
  /// Why the connection ended; `nil` while it is open.
  private(set) var end: PostgresError?
  /// When a call last succeeded, or a part of a large request or response was transferred.
  private(set) var lastProgress = ContinuousClock.now
  /// The server's identity, once it has been queried.
  var server: DatabaseServer?
  /// Called with the payload of each notification received.
  var onNotification: ((String) -> Void)?
  /// Called with each server warning that does not affect a call's outcome.
  var onWarning: ((String) -> Void)?
  /// Called once if the connection fails; not called by `close`.
  var onEnd: ((PostgresError) -> Void)?

  // MARK: Opening

  /// Connects on a dedicated thread, because libpq tries the hosts in turn and may block for minutes.
  /// - Parameters:
  ///   - url: returns the connection string (libpq documentation, "Connection Strings"), which overrides `defaults`.
  ///   - addresses: resolves and caches host names.
  static func open(
    _ url: @escaping @Sendable () throws -> String, defaults: [(String, String)],
    addresses: HostAddresses = HostAddresses(), on loop: EventLoop
  ) async throws(PostgresError) -> PostgresConnection {
    let text: String
    do { text = try await loop.blocking(url) } catch { throw .notConnected("the connection string: \(error)") }
    // libpq would treat a malformed string as a database name, or part of a password as a host name.
    if let problem = ConnectionString.problem(with: text) { throw .notConnected("the connection string: \(problem)") }
    let hosts = try await addresses.parameters(for: text, on: loop)
    let opened: Result<Opened, PostgresError>
    do {
      opened = try await loop.onOwnThread(named: "hero-postgres") {
        Result { () throws(PostgresError) -> Opened in try connect(text, defaults, hosts) }
      } late: {
        if case .success(let made) = $0 { libpq.finish(made.handle) }
      }
    } catch {
      throw .notConnected("\(error)")
    }
    let made = try opened.get()
    let parts = [libpq.host, libpq.hostaddr, libpq.port].map { $0?(made.handle).map { String(cString: $0) } ?? "" }
    addresses.preferred = HostAddresses.server(parts[0], parts[1], parts[2])
    return try await withCheckedContinuation {
      (continuation: CheckedContinuation<Result<PostgresConnection, PostgresError>, Never>) in
      loop.execute {
        let handle = made.handle
        do throws(UVError) {
          let connection = PostgresConnection(
            handle, try DescriptorWatch.open(libpq.socket(handle), on: loop), on: loop)
          try connection.watchSocket()
          continuation.resume(returning: .success(connection))
        } catch {
          libpq.finish(handle)
          continuation.resume(returning: .failure(.notConnected("\(error)")))
        }
      }
    }.get()
  }

  private struct Opened: @unchecked Sendable {
    // @unchecked: handed from the thread that made it to the loop, and used by one of them at a time.
    let handle: OpaquePointer
  }

  private static func connect(
    _ url: String, _ defaults: [(String, String)], _ hosts: [(String, String)]
  ) throws(PostgresError) -> Opened {
    let verification = SystemAuthorities.parameters(for: url)
    let handle = ConnectionString.connect(defaults + [("dbname", url)] + hosts + verification)
    guard let handle else { throw .notConnected("out of memory") }
    _ = libpq.setNoticeReceiver(handle, { _, _ in }, nil)
    guard libpq.status(handle) == CONNECTION_OK else {
      let reason = ConnectionString.redacted(String(cString: libpq.errorMessage(handle)!))
      libpq.finish(handle)
      let isExplained = !verification.isEmpty && ["SSL", "certificate"].contains(where: reason.contains)
      throw .notConnected(isExplained ? "\(reason) (\(SystemAuthorities.explanation))" : reason)
    }
    guard libpq.setnonblocking(handle, 1) == 0, libpq.enterPipelineMode(handle) == 1 else {
      libpq.finish(handle)
      throw .notConnected("libpq cannot enter pipeline mode")
    }
    return Opened(handle: handle)
  }

  /// libpq's last error on an established connection. It never quotes the connection string.
  private static func message(of handle: OpaquePointer) -> String {
    PostgresError.inOneLine(String(cString: libpq.errorMessage(handle)!))
  }

  private init(_ handle: OpaquePointer, _ watch: DescriptorWatch, on loop: EventLoop) {
    self.handle = handle
    self.watch = watch
    self.loop = loop
    let host = libpq.host(handle).map { String(cString: $0) } ?? ""
    hostAndPort = "\(host):\(libpq.port(handle).map { String(cString: $0) } ?? "")"
    announcedBackendPID = Int64(libpq.backendPID(handle))
    // Keep server notices off standard error, which is the node's log.
    _ = libpq.setNoticeReceiver(
      handle,
      { connection, notice in
        Unmanaged<PostgresConnection>.fromOpaque(connection!).takeUnretainedValue().warned(by: notice!)
      }, Unmanaged.passUnretained(self).toOpaque())
  }

  /// Returns a parameter that the server reports at startup and on change, such as `server_version` or
  /// `in_hot_standby`; `nil` once the connection has ended.
  func parameter(_ name: String) -> String? {
    end == nil ? libpq.parameterStatus(handle, name).map { String(cString: $0) } : nil
  }

  /// Whether the server has become read-only. PostgreSQL 14 and later report this before the end of each response.
  private var refusesWrites: Bool {
    server?.isReadOnly == false
      && (parameter("default_transaction_read_only") == "on" || parameter("in_hot_standby") == "on")
  }

  // MARK: Calls

  /// Runs statements in one round trip and returns the result of each.
  ///
  /// An error skips the remaining statements and rolls back any open transaction.
  /// - Parameters:
  ///   - limit: how long the connection may make no progress, with this call or those before it. After a timeout the
  ///     server still executes what was sent and the connection stays busy: dropping it would orphan the session.
  ///   - isRead: whether `failReads` applies to the call.
  func run(_ statements: [Statement], within limit: Duration? = .seconds(30), isRead: Bool = false) async -> Answer {
    loop.preconditionCurrent()
    return await withCheckedContinuation { continuation in
      if let end { return continuation.resume(returning: .failure(.notConnected("\(end)"))) }
      let call = Call(statements, isRead: isRead, continuation)
      if let limit { call.setTimeout(limit, on: loop) { [weak self] in self?.expire(call, limit) } }
      waiting.append(call)
      sendNext()
    }
  }

  private func expire(_ call: Call, _ limit: Duration) {
    var rest = limit - lastProgress.duration(to: .now)
    // A listing may take long on a healthy server. Its own timeout covers the reads behind it.
    if let first = flight?.call, first !== call, call.isRead, first.isRead, !first.isAnswered {
      rest = max(rest, .milliseconds(100))
    }
    if rest > .zero { return call.setTimeout(rest, on: loop) { [weak self] in self?.expire(call, limit) } }
    waiting.removeAll { $0 === call }
    let rounded = Duration.milliseconds((limit / .milliseconds(100)).rounded() * 100)
    call.answer(.failure(.unanswered("the server did not respond within \(rounded)")))
  }

  /// Fails the reads that are queued or in flight, as a timeout would. Other calls, such as a lease renewal, remain.
  func failReads(_ error: PostgresError) {
    if let call = flight?.call, call.isRead { call.answer(.failure(error)) }
    for call in waiting where call.isRead { call.answer(.failure(error)) }
    waiting.removeAll(where: \.isRead)
  }

  /// When the call in flight was sent; `nil` if the connection is idle.
  var busySince: ContinuousClock.Instant? { flight?.began }

  private func sendNext() {
    guard flight == nil, end == nil, let call = waiting.popFirst() else { return }
    flight = Flight(call: call, began: .now, messages: [])
    send(call.statements)
  }

  private func send(_ statements: [Statement]) {
    for statement in statements {
      assert(statement.name.flatMap { prepared[$0] } ?? statement.sql == statement.sql, "two statements have one name")
      if let name = statement.name, prepared[name] == nil {
        prepared[name] = statement.sql
        let types = statement.parameters.map(\.type)
        guard libpq.sendPrepare(handle, name, statement.sql, Int32(types.count), types) == 1 else {
          return failWithLastError()
        }
        flight!.messages.append(name)
      }
      guard send(statement) else { return failWithLastError() }
      flight!.messages.append(nil)
    }
    guard libpq.pipelineSync(handle) == 1 else { return failWithLastError() }
    flush()
  }

  private func send(_ statement: Statement) -> Bool {
    let parameters = statement.parameters
    let lengths = parameters.map { Int32($0.bytes?.count ?? 0) }
    let binaryFormat: Int32 = 1
    let formats = [Int32](repeating: binaryFormat, count: parameters.count)
    return withPointers(parameters.map(\.bytes)[...], []) { pointers in
      if let name = statement.name {
        libpq.sendQueryPrepared(handle, name, Int32(parameters.count), pointers, lengths, formats, binaryFormat) == 1
      } else {
        libpq.sendQueryParams(
          handle, statement.sql, Int32(parameters.count), parameters.map(\.type), pointers, lengths, formats,
          binaryFormat) == 1
      }
    }
  }

  /// Calls `body` with the address of each value; libpq copies them before it returns.
  private func withPointers<Value>(
    _ values: ArraySlice<[UInt8]?>, _ pointers: [UnsafePointer<CChar>?], _ body: ([UnsafePointer<CChar>?]) -> Value
  ) -> Value {
    guard let value = values.first else { return body(pointers) }
    guard let bytes = value else { return withPointers(values.dropFirst(), pointers + [nil], body) }
    return bytes.withUnsafeBytes { raw in
      // libpq reads a null pointer as NULL, so an empty value gets a dummy address, from which no byte is read.
      let base = raw.baseAddress ?? UnsafeRawPointer(bitPattern: 1)!
      return withPointers(values.dropFirst(), pointers + [base.assumingMemoryBound(to: CChar.self)], body)
    }
  }

  // MARK: Socket

  private func watchSocket(alsoToWrite: Bool = false) throws(UVError) {
    try watch.watch(alsoToWrite ? [.readable, .writable] : .readable) { [weak self] events in
      guard let self, end == nil else { return }
      let began = flight?.began
      if events.contains(.readable) { read() }
      if events.contains(.writable), end == nil { flush() }
      if flight != nil, flight?.error == nil, flight?.began == began { lastProgress = .now }
    }
  }

  private func flush() {
    // PQflush returns 0 if everything was sent, and 1 if some data is still buffered.
    switch libpq.flush(handle) {
    case 0: try? watchSocket()
    case 1: try? watchSocket(alsoToWrite: true)
    default: failWithLastError()
    }
  }

  /// Whether OpenSSL holds the rest of a record that did not fit into libpq's buffer. The socket does not signal those
  /// bytes, and some versions of libpq, among them 15.18, leave them unread.
  private var hasDecryptedInput: Bool {
    guard let pending = libpq.sslPending, let ssl = libpq.sslStruct(handle, "OpenSSL") else { return false }
    return pending(ssl) > 0
  }

  private func read() {
    repeat {
      guard libpq.consumeInput(handle) == 1 else { return failWithLastError() }
    } while hasDecryptedInput
    takeResults()
    while end == nil, let notification = libpq.notifies(handle) {
      let payload = String(cString: notification.pointee.extra)
      libpq.freemem(notification)
      onNotification?(payload)
    }
    if end == nil, libpq.status(handle) != CONNECTION_OK { failWithLastError() }
  }

  private func takeResults() {
    while end == nil, flight != nil, libpq.isBusy(handle) == 0 {
      guard let result = libpq.getResult(handle) else {
        // The end of one message's results.
        if flight!.messages.popFirst() == nil { return failWithLastError() }
        continue
      }
      let status = libpq.resultStatus(result)
      switch status {
      case PGRES_PIPELINE_SYNC:
        libpq.clear(result)
        finish()
      case PGRES_TUPLES_OK, PGRES_COMMAND_OK:
        if flight!.messages.first == .some(nil) {
          flight!.results.append(QueryResult(owning: result))
        } else {
          libpq.clear(result)
        }
      default:
        if case .some(.some(let name)) = flight!.messages.first { prepared[name] = nil }
        if status != PGRES_PIPELINE_ABORTED, flight!.error == nil { flight!.error = Self.error(result) }
        libpq.clear(result)
      }
    }
  }

  /// The fields of an error or notice (PostgreSQL documentation, "Error and Notice Message Fields").
  private enum Field: Character {
    case severity = "V"
    case state = "C"
    case message = "M"
    case routine = "R"

    func value(in result: OpaquePointer) -> String {
      libpq.resultErrorField(result, Int32(rawValue.asciiValue!)).map { String(cString: $0) } ?? ""
    }
  }

  private static func error(_ result: OpaquePointer) -> PostgresError {
    .refused(state: Field.state.value(in: result), message: PostgresError.inOneLine(Field.message.value(in: result)))
  }

  /// Handles a notice. A COMMIT whose wait for the standby is cancelled succeeds with a warning, and must not count as
  /// a success. That warning has the generic SQLSTATE and a localized text, so the routine that raises it identifies it.
  private func warned(by notice: OpaquePointer) {
    let message = PostgresError.inOneLine(Field.message.value(in: notice))
    if Field.routine.value(in: notice) == "SyncRepWaitForLSN" {
      flight?.cancelledWait = message
    } else if Field.severity.value(in: notice) == "WARNING" {
      onWarning?(message)
    }
  }

  /// Completes the call in flight once all its results have arrived.
  private func finish() {
    guard var flight else { return }
    if flight.error == nil, let warning = flight.cancelledWait {
      flight.error = .refused(state: SQLState.statementCompletionUnknown, message: warning)
      self.flight = flight
    }
    if flight.error != nil, libpq.transactionStatus(handle) != PQTRANS_IDLE {
      // The aborted transaction is still open; roll it back first.
      self.flight = Flight(call: flight.call, began: flight.began, messages: [], error: flight.error)
      return send([.rollback])
    }
    // Reads from this server may be stale and writes may be lost, so make the caller retry elsewhere.
    if flight.error == nil, refusesWrites { return fail("the server has become read-only") }
    self.flight = nil
    if flight.error == nil { lastProgress = .now }
    let answer: Answer = flight.error.map { .failure($0) } ?? .success(flight.results)
    flight.call.answer(answer)
    // Queued reads would each wait out their own `lock_timeout`, one after another.
    if let error = flight.error, error.isLockTimeout, flight.call.isRead { failReads(error) }
    sendNext()
  }

  // MARK: End

  private func failWithLastError() {
    guard end == nil else { return }
    let reason = Self.message(of: handle)
    fail(reason.isEmpty ? "the server closed the connection" : reason)
  }

  /// Ends the connection as lost and calls `onEnd`.
  func fail(_ reason: String) {
    guard end == nil else { return }
    terminate(.lost(reason))
    onEnd?(.lost(reason))
    clearHandlers()
  }

  /// Closes the connection. A call in flight fails with `lost`.
  func close() {
    loop.preconditionCurrent()
    guard end == nil else { return }
    terminate(.lost("the connection was closed"))
    clearHandlers()
  }

  private func terminate(_ error: PostgresError) {
    end = error
    watch.close()
    libpq.finish(handle)
    flight?.call.answer(.failure(error))
    flight = nil
    for call in waiting { call.answer(.failure(.notConnected("\(error)"))) }
    waiting = []
  }

  private func clearHandlers() {
    onEnd = nil
    onNotification = nil
    onWarning = nil
  }
}
