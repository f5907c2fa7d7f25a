import ExactText

/// Parses JSON-RPC 2.0 requests, calls their methods and serializes the responses.
///
/// A single request, the usual case, runs in the caller's task and allocates only its values and its response.
public struct Dispatcher<Context: Sendable>: Sendable {
  /// Called after each request with its method (`nil` if unknown), its error code, if any, and its duration.
  public typealias Observer = @Sendable (_ method: String?, _ code: Int?, _ time: Duration) -> Void

  private let methods: [ExactText: Method<Context>]
  private let maximumBatch: Int
  /// Returns the limit on the number of JSON values in a body.
  ///
  /// Every body may have 50 values per call of a full batch, and at least 50,000. If that allows more, a body may have
  /// one value per 12 of its bytes, up to 250,000, so that memory stays proportional to size. For scale, ten thousand
  /// jobs with all their fields have 120,000 values.
  private func maximumValues(of body: [UInt8]) -> Int {
    max(50 * max(maximumBatch, 1000), min(body.count / 12, 250_000))
  }
  private let maximumResponseBytes: Int
  /// The concurrency within a batch: high enough for the store's group commit, low enough to bound memory and let the
  /// loop do other work.
  private var batchConcurrency: Int { 16 }
  private let observer: Observer?
  /// Lets other clients be served. A batch calls it every few milliseconds, since its calls may never suspend.
  package var pause: (@Sendable () async -> Void)?

  /// Creates a dispatcher for a fixed set of methods.
  /// - Parameters:
  ///   - maximumBatch: the maximum number of requests in a batch.
  ///   - maximumResponseBytes: the size limit of a response or a whole batch. A streamed result outside a batch is
  ///     exempt.
  public init(
    methods: [String: Method<Context>], maximumBatch: Int = DispatcherDefaults.maximumBatch,
    maximumResponseBytes: Int = DispatcherDefaults.maximumResponseBytes,
    observer: Observer? = nil
  ) {
    self.methods = Dictionary(uniqueKeysWithValues: methods.map { (ExactText($0), $1) })
    self.maximumBatch = maximumBatch
    self.maximumResponseBytes = maximumResponseBytes
    self.observer = observer
  }

  /// Answers a request or a batch.
  /// - Parameters:
  ///   - capacity: the memory budget. Response bytes stay reserved until the caller releases them; temporary
  ///     reservations are released here.
  ///   - scan: the body's scan, if the caller has made it on another thread.
  ///   - offload: parses and frees a large body on another thread, so requests that are dispatched later may run before
  ///     it. With `nil`, every body is parsed in the caller's task.
  /// - Returns: `nil` if the body contained only notifications.
  public func dispatch(
    _ body: [UInt8], context: Context, capacity: any AnswerCapacity = UnboundedCapacity(),
    scan: BatchScan? = nil, offload: ParsedBody.Offload? = nil
  ) async -> Answer? {
    // Check the limits before building the tree: an empty object takes three bytes as text and a hundred once parsed.
    let scan = scan ?? BatchScan(body)
    if let count = scan.calls, count > maximumBatch {
      return Answer(refusal(.batchTooBig(limit: maximumBatch, count: count)))
    }
    // A body with too many values needs no reservation, since the parser rejects it before building anything.
    let limit = maximumValues(of: body)
    let treeBytes =
      body.count > Cost.uncountedBytes && scan.values <= limit ? body.count + scan.values * Cost.perValue : 0
    guard treeBytes == 0 || capacity.take(treeBytes) else { return Answer(refusal(.budgetExhausted)) }
    defer { if treeBytes > 0 { capacity.giveBack(treeBytes) } }
    var parsed: ParsedBody
    do throws(JSONParseError) {
      if let offload, body.count > ParsedBody.offloadThreshold {
        parsed = try await offload { ParsedBody.parse(body, maximumValues: limit) }.get()
      } else {
        parsed = try ParsedBody.parse(body, maximumValues: limit).get()
      }
    } catch {
      return Answer(refusal(.parseError(error)))
    }
    let response: Answer?
    switch parsed.value {
    case .array(let requests) where requests.isEmpty: response = Answer(refusal(.invalidRequest("the batch is empty")))
    case .array(let requests):
      response = await answer(toBatch: requests, parsed.ids, context, capacity).map { Answer($0) }
    case let request: response = await answer(to: request, parsed.ids?[0], context, capacity)
    }
    if let offload, scan.values > ParsedBody.manyValues { await parsed.free(by: offload) }
    return response
  }

  /// Serializes an error response with a null id, for a body that was rejected as a whole.
  public func refusal(_ error: JSONRPCError) -> [UInt8] { error.answer(to: .null) }

  /// Runs a batch with bounded concurrency. Calls start in order while the memory budget allows, and none starts after
  /// cancellation. Responses appear in completion order.
  private func answer(
    toBatch requests: [JSON], _ ids: WrittenIDs?, _ context: Context, _ capacity: any AnswerCapacity
  ) async -> [UInt8]? {
    var answers: [UInt8] = []
    var started = 0
    let batchBudget = BatchBudget(bytes: maximumResponseBytes)
    await withTaskGroup(of: [UInt8]?.self) { group in
      var running = 0
      var sliceStart = ContinuousClock.now
      while true {
        if let pause, started < requests.count, sliceStart.duration(to: .now) > .milliseconds(5) {
          await pause()
          sliceStart = .now
        }
        while started < requests.count, running < batchConcurrency, !Task.isCancelled {
          // One call may always run, even if `capacity` is exhausted.
          guard running == 0 || capacity.take(Cost.perCall) else { break }
          let request = requests[started]
          let id = ids?[started]
          group.addTask { await self.answer(to: request, id, context, capacity, batchBudget)?.bytes }
          started += 1
          running += 1
        }
        guard let next = await group.next() else { break }
        running -= 1
        if running > 0 { capacity.giveBack(Cost.perCall) }
        guard let answer = next else { continue }
        answers.append(answers.isEmpty ? UInt8(ascii: "[") : UInt8(ascii: ","))
        answers.append(contentsOf: answer)
      }
    }
    if answers.isEmpty { return nil }
    answers.append(UInt8(ascii: "]"))
    return answers
  }

  /// A request that names a method.
  private struct Call {
    /// `nil` for a notification.
    let id: RequestID?
    let name: String
    let method: Method<Context>
    let params: Params
  }

  private enum ValidatedRequest {
    case call(Call)
    case refused(Answer?)
  }

  /// Validates a request and resolves its method and parameters.
  /// - Parameter writtenID: the id as the client wrote it, if parsing may have changed its spelling, as with `1e2`.
  private func validate(_ request: JSON, _ writtenID: RequestID?) -> ValidatedRequest {
    func refuse(_ id: RequestID, _ error: JSONRPCError) -> ValidatedRequest { .refused(Answer(error.answer(to: id))) }
    guard case .object(let object) = request else {
      return refuse(.null, .invalidRequest("a request is an object, got \(request.kind)"))
    }
    var (id, version, method, params): (JSON?, JSON?, JSON?, JSON?)
    for (key, value) in object.members {
      // Switching on the length avoids most string comparisons.
      switch key.utf8.count {
      case 2 where key.isExactly("id"): id = value
      case 7 where key.isExactly("jsonrpc"): version = value
      case 6 where key.isExactly("method"): method = value
      case 6 where key.isExactly("params"): params = value
      default: break
      }
    }
    if let id, !(id.isNull || id.stringValue != nil || id.doubleValue != nil) {
      return refuse(.null, .invalidRequest("id must be a string, a number or null, got \(id.kind)"))
    }
    let requestID = id.map { writtenID ?? .value($0) }
    guard version?.stringValue?.isExactly("2.0") == true else {
      return refuse(requestID ?? .null, .invalidRequest("jsonrpc must be \"2.0\""))
    }
    guard case .string(let name)? = method else {
      return refuse(requestID ?? .null, .invalidRequest("method must be a string"))
    }
    switch params {
    // The specification does not allow null here, but many clients send it for "no parameters".
    case nil, .null?, .array?, .object?: break
    case let other?:
      return refuse(requestID ?? .null, .invalidRequest("params must be an array or an object, got \(other.kind)"))
    }
    guard let method = methods[ExactText(name)] else {
      observer?(nil, ErrorCode.methodNotFound, .zero)
      return .refused(requestID.map { Answer(JSONRPCError.methodNotFound(name).answer(to: $0)) })
    }
    do throws(JSONRPCError) {
      var params = try method.params(from: params)
      params.method = method.name
      return .call(Call(id: requestID, name: name, method: method, params: params))
    } catch {
      observer?(name, error.code, .zero)
      return .refused(requestID.map { Answer(error.answer(to: $0)) })
    }
  }

  /// Executes one request. Returns `nil` for a notification.
  /// - Parameters:
  ///   - writtenID: as for `validate`.
  ///   - batchBudget: the size budget of the enclosing batch, if any.
  private func answer(
    to request: JSON, _ writtenID: RequestID?, _ context: Context, _ capacity: any AnswerCapacity,
    _ batchBudget: BatchBudget? = nil
  ) async -> Answer? {
    let call: Call
    switch validate(request, writtenID) {
    case .refused(let answer): return answer
    case .call(let found): call = found
    }
    let start = ContinuousClock.now
    var bytes = Self.envelopeStart(call.id ?? .null)
    var pieces: Answer.Pieces?
    do throws(JSONRPCError) {
      do throws(JSONRPCError) {
        switch call.method.body(isNotification: call.id == nil) {
        case .returnsValue(let handler): try await handler(call.params, context).write(into: &bytes)
        case .writesBytes(let writer): try await writer(call.params, context, &bytes)
        case .streams(let opener): pieces = try await opener(call.params, context)
        }
      } catch {
        call.method.afterCall?(call.params, context, error)
        throw error
      }
      call.method.afterCall?(call.params, context, nil)
      var answer: Answer?
      if call.id == nil {
        // A notification gets no response.
      } else if let pieces {
        answer = try await bufferOrStream(pieces, after: bytes, call.method, capacity, batchBudget)
      } else {
        try finishResponse(&bytes, reservedBytes: 0, call.method, capacity, batchBudget)
        answer = Answer(bytes)
      }
      observer?(call.name, nil, start.duration(to: .now))
      return answer
    } catch {
      observer?(call.name, error.code, start.duration(to: .now))
      return call.id.map { response(with: error, to: $0, call.method, capacity, batchBudget) }
    }
  }

  /// Errors are small and exempt from the limits, except for `data.output`. That counts like a result, and is left out
  /// if there is no room for it.
  private func response(
    with error: JSONRPCError, to id: RequestID, _ method: Method<Context>, _ capacity: any AnswerCapacity,
    _ batchBudget: BatchBudget?
  ) -> Answer {
    var bytes = error.answer(to: id)
    guard case .object(var data)? = error.data, data["output"] != nil else { return Answer(bytes) }
    // `finishResponse` closes the envelope.
    bytes.removeLast()
    if (try? finishResponse(&bytes, reservedBytes: 0, method, capacity, batchBudget)) != nil { return Answer(bytes) }
    data["output"] = Optional.none
    return Answer(JSONRPCError(code: error.code, message: error.message, data: .object(data)).answer(to: id))
  }

  /// Starts a streamed response. A short result, or any result in a batch, is buffered completely instead.
  private func bufferOrStream(
    _ pieces: @escaping Answer.Pieces, after envelopeStart: [UInt8], _ method: Method<Context>,
    _ capacity: any AnswerCapacity,
    _ batchBudget: BatchBudget?
  ) async throws(JSONRPCError) -> Answer {
    var bytes = envelopeStart
    // How much of `bytes` is already reserved in `capacity`.
    var reservedBytes = 0
    do throws(JSONRPCError) {
      while batchBudget != nil || bytes.count <= Cost.streamingThreshold {
        guard let piece = try await pieces() else {
          try finishResponse(&bytes, reservedBytes: reservedBytes, method, capacity, batchBudget)
          return Answer(bytes)
        }
        guard batchBudget == nil || bytes.count + piece.count <= batchBudget!.remaining else {
          throw .batchResponseTooBig(limit: maximumResponseBytes)
        }
        bytes.append(contentsOf: piece)
        guard bytes.count > Cost.uncountedBytes else { continue }
        guard capacity.take(bytes.count - reservedBytes) else { throw .budgetExhausted }
        reservedBytes = bytes.count
      }
    } catch {
      if reservedBytes > 0 { capacity.giveBack(reservedBytes) }
      throw error
    }
    return Answer(bytes, rest: Answer.Rest(next: pieces, end: [UInt8(ascii: "}")]))
  }

  /// Closes a fully buffered response, checks its size limits and reserves memory for it.
  /// - Parameter reservedBytes: the bytes already reserved, which the caller releases on error.
  private func finishResponse(
    _ bytes: inout [UInt8], reservedBytes: Int, _ method: Method<Context>, _ capacity: any AnswerCapacity,
    _ batchBudget: BatchBudget?
  ) throws(JSONRPCError) {
    bytes.append(UInt8(ascii: "}"))
    guard bytes.count <= maximumResponseBytes || method.isStreamed && batchBudget == nil else {
      throw .responseTooBig(limit: maximumResponseBytes, hint: method.tooBigHint)
    }
    let needsNoReservation = (batchBudget?.spent ?? 0) + bytes.count <= Cost.uncountedBytes
    guard needsNoReservation || capacity.take(bytes.count - reservedBytes) else { throw .budgetExhausted }
    // The extra byte is the comma or bracket before the response.
    guard batchBudget?.take(bytes.count + 1) != false else {
      if !needsNoReservation { capacity.giveBack(bytes.count - reservedBytes) }
      throw .batchResponseTooBig(limit: maximumResponseBytes)
    }
  }

  /// Returns the response envelope up to the result value.
  private static func envelopeStart(_ id: RequestID) -> [UInt8] {
    var bytes: [UInt8] = []
    bytes.reserveCapacity(512)
    bytes.append(contentsOf: #"{"jsonrpc":"2.0","id":"#.utf8)
    id.write(into: &bytes)
    bytes.append(contentsOf: #","result":"#.utf8)
    return bytes
  }
}
