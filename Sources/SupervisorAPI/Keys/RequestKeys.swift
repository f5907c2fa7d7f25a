import EventLoop
import HTTPServer
import JSONRPC

/// Authenticates a large request before it is parsed, by a key in its header or in the `secret` of a call.
///
/// Small requests are cheap to parse and skip this step. Either way, each method still checks the key itself
/// (`Authenticator`).
public struct RequestKeys: KeyJudge {
  private let authenticator: Authenticator
  private let metrics: Metrics
  private let maximumBatch: Int
  private let audit: AuditTrail?
  private let scanning: SerialWork

  /// Creates a judge that reports its rejections to `metrics` and `audit`.
  /// - Parameters:
  ///   - maximumBatch: how many keys to check per request; a larger batch is rejected anyway.
  ///   - scanning: searches large bodies off the loop. They count as unauthenticated meanwhile, so it should have no
  ///     other work.
  public init(
    authenticator: Authenticator, metrics: Metrics, maximumBatch: Int, audit: AuditTrail? = nil, scanning: SerialWork
  ) {
    self.scanning = scanning
    self.authenticator = authenticator
    self.metrics = metrics
    self.maximumBatch = maximumBatch
    self.audit = audit
  }

  /// Returns whether the `Authorization` header has a valid key of any scope.
  public func hasValidKey(_ headers: HTTPHeaders) -> Bool {
    HTTPEndpoint.bearer(headers).map(authenticator.isValidKey) ?? false
  }

  /// Scans the body for a valid key and decides whether the request may be parsed.
  public func judge(_ request: HTTPRequest) async -> KeyJudgement {
    // Only JSON-RPC bodies are ever parsed.
    guard HTTPEndpoint.isRPC(request) else { return .needsNoKey }
    return await judge(request.body, APICall(request))
  }

  /// Authenticates a large JSON-RPC body whose sender has not yet presented a valid key.
  func judge(_ text: [UInt8], _ call: APICall) async -> KeyJudgement {
    let bearer = call.bearer
    let (scan, wrongKeys) =
      text.count > ParsedBody.offloadThreshold
      ? await scanning.run { self.scan(text, bearer) } : self.scan(text, bearer)
    switch scan.finding {
    case .key: return .hasValidKey
    case .duplicate(let error): return refuse(.parseError(error), scan)
    case .unknownKeys, .none:
      guard let error = authenticator.refusal(of: call, method: nil) else { return .needsNoKey }
      audit?.refused("a large request", key: wrongKeys.last, call.client)
      guard let last = wrongKeys.last else { return refuse(error, scan) }
      let reasons = wrongKeys.reduce(into: [:]) { $0[$1.reason, default: 0] += 1 }
      let pause = authenticator.guesses.pause(for: call.client, reasons: reasons)
      return refuse(last.error, scan, after: pause)
    }
  }

  /// Looks for a valid key, and returns the states of the invalid ones too. Any thread may call this.
  private func scan(_ text: [UInt8], _ bearer: String?) -> (SecretScan, wrongKeys: [Authenticator.KeyState]) {
    var wrongKeys: [Authenticator.KeyState] = []
    if let bearer { wrongKeys.append(authenticator.keyState(of: bearer)) }
    let scan = SecretScan(text, maximumKeys: maximumBatch) { key in
      let keyState = authenticator.keyState(of: key)
      if !keyState.isValid { wrongKeys.append(keyState) }
      return keyState.isValid
    }
    return (scan, wrongKeys)
  }

  private func refuse(_ error: JSONRPCError, _ scan: SecretScan, after pause: Duration = .zero) -> KeyJudgement {
    metrics.count(method: nil, code: error.code)
    if scan.isNotification { return .refused(.empty(200), after: pause) }
    return .refused(.json(error.answer(to: scan.id ?? .null)), after: pause)
  }
}

extension BudgetShare: AnswerCapacity {}
