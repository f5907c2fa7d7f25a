import EventLoop
import ExactText
import HTTPServer
import JSONRPC
import Supervisor
import Synchronization

/// Routes a node's HTTP requests: JSON-RPC by POST; probes, metrics, the OpenRPC document and the dashboard by GET.
public final class HTTPEndpoint: Sendable {
  private let dispatcher: Dispatcher<APICall>
  private let parsing: SerialWork
  private let offload: ParsedBody.Offload
  private let authenticator: Authenticator
  private let metrics: Metrics
  private let logins: DashboardLogins?
  /// Built on first use.
  private static let dashboard = DashboardPages()
  /// The audit trail, in which unauthorized `GET /metrics` requests are recorded.
  private let audit: AuditTrail?
  /// Returns why the node is not ready, or `nil` if it is.
  private let unreadiness: @Sendable () async -> String?
  /// Returns a warning that a ready node appends to its `/ready` response.
  private let notice: @Sendable () async -> String?
  /// Returns the members to which the dashboard may fail over.
  private let members: @Sendable () -> [MemberSite]
  /// Serves `GET /artifacts`, and knows whether the node is drained.
  private let api = Mutex<SupervisorAPI?>(nil)

  /// Creates the router.
  /// - Parameters:
  ///   - parsing: scans and parses large bodies off the loop.
  ///   - members: returns the members to which the dashboard may fail over.
  ///   - unreadiness: returns why the node is not ready, or `nil` if it is.
  ///   - notice: returns a warning to append to a successful `/ready` response.
  public init(
    dispatcher: Dispatcher<APICall>, authenticator: Authenticator, metrics: Metrics, parsing: SerialWork,
    audit: AuditTrail? = nil, logins: DashboardLogins? = nil, members: @escaping @Sendable () -> [MemberSite] = { [] },
    unreadiness: @escaping @Sendable () async -> String?,
    notice: @escaping @Sendable () async -> String? = { nil }
  ) {
    self.dispatcher = dispatcher
    self.parsing = parsing
    offload = { await parsing.run($0) }
    self.authenticator = authenticator
    self.metrics = metrics
    self.audit = audit
    self.logins = logins
    self.members = members
    self.unreadiness = unreadiness
    self.notice = notice
  }

  package func attach(_ api: SupervisorAPI) { self.api.withLock { $0 = api } }

  /// Handles a request. An unknown path gets 404, an unsupported HTTP method 405.
  public func answer(_ request: HTTPRequest) async -> HTTPResponse {
    switch (request.method, ExactText(request.path)) {
    case (.post, "/"), (.post, "/rpc"): await rpc(request)
    case (.get, "/health"), (.head, "/health"): .text("alive\n")
    case (.get, "/ready"), (.head, "/ready"): await readiness(request)
    case (.get, "/metrics"), (.head, "/metrics"): await metricsResponse(request)
    case (.get, "/openrpc.json"), (.head, "/openrpc.json"): .json(SupervisorAPI.serializedDocument)
    case (.get, "/"), (.head, "/"): Self.dashboard.answer(to: request, members: members) ?? Self.notFound
    case (_, "/dashboard/login"), (_, "/dashboard/resume"), (_, "/dashboard/logout"):
      request.method == .post ? await logins?.answer(request) ?? Self.notFound : Self.wrongMethod(allowed: "POST")
    case (_, "/"): Self.wrongMethod(allowed: "GET, HEAD, POST")
    case (.get, "/artifacts"): await api.withLock { $0 }?.download(request) ?? Self.notFound
    case (_, "/artifacts"): Self.wrongMethod(allowed: "GET")
    case (_, "/rpc"): Self.wrongMethod(allowed: "POST")
    case (_, "/ws"): Self.webSocketOnly
    case (_, "/health"), (_, "/ready"), (_, "/metrics"), (_, "/openrpc.json"): Self.wrongMethod(allowed: "GET, HEAD")
    case (.get, _), (.head, _): Self.dashboard.answer(to: request, members: members) ?? Self.notFound
    case _ where Self.dashboard.isServed(request.path): Self.wrongMethod(allowed: "GET, HEAD")
    default: Self.notFound
    }
  }

  private static let notFound = HTTPResponse.text(
    "not found; POST JSON-RPC requests to /\n", status: 404)

  /// Builds a 405 response, which must list the allowed methods (RFC 9110, section 15.5.6).
  private static func wrongMethod(allowed: String) -> HTTPResponse {
    var response = HTTPResponse.text("this path supports \(allowed) only\n", status: 405)
    response.headers.append(("Allow", allowed))
    return response
  }

  private static let webSocketOnly = HTTPResponse(
    status: 426,
    headers: [
      ("Connection", "Upgrade"), ("Upgrade", "websocket"), ("Content-Type", "text/plain; charset=utf-8"),
    ], body: Array("this path requires a WebSocket; POST JSON-RPC requests to /\n".utf8))

  /// Whether `rpc` would dispatch the request's body.
  static func isRPC(_ request: HTTPRequest) -> Bool {
    guard request.method == .post, isJSON(request), !isEncoded(request) else {
      return false
    }
    let path = ExactText(request.path)
    return path == "/" || path == "/rpc"
  }

  /// Whether `Content-Type` is `application/json` or one of the alternatives that JSON-RPC clients send.
  private static func isJSON(_ request: HTTPRequest) -> Bool {
    request.headers.isMediaType("application/json") || request.headers.isMediaType("application/json-rpc")
      || request.headers.isMediaType("application/jsonrequest")
  }

  /// Whether the body has a content coding, such as compression (RFC 9110, section 8.4).
  private static func isEncoded(_ request: HTTPRequest) -> Bool {
    guard let coding = request.headers["content-encoding"] else { return false }
    // Setting bit 0x20 lowercases an ASCII letter.
    return !coding.utf8.isEmpty && !coding.utf8.lazy.map({ $0 | 0x20 }).elementsEqual("identity".utf8)
  }

  // Inlined to save the overhead of one async call on every request.
  @inline(__always)
  private func rpc(_ request: HTTPRequest) async -> HTTPResponse {
    // Prevents CSRF: a cross-origin page can send a form or plain text without a preflight, but not these types.
    guard Self.isJSON(request) else {
      return .text("the Content-Type of a JSON-RPC request must be application/json\n", status: 415)
    }
    guard !Self.isEncoded(request) else {
      var response = HTTPResponse.text(
        "a body with Content-Encoding is not supported; send it unencoded\n", status: 415)
      // List the acceptable codings (RFC 9110, section 12.5.3).
      response.headers.append(("Accept-Encoding", "identity"))
      return response
    }
    let call = APICall(request)
    let capacity: any AnswerCapacity = request.capacity ?? UnboundedCapacity()
    let body = request.body
    let scan = body.count > BatchScan.offloadThreshold ? await parsing.run { BatchScan(body) } : nil
    let answer = await dispatcher.dispatch(body, context: call, capacity: capacity, scan: scan, offload: offload)
    if !call.wrongKeys.isEmpty { await authenticator.delayResponse(call) }
    guard let answer else { return .empty(200) }
    var response = HTTPResponse.json(answer.bytes)
    if let rest = answer.rest {
      response.rest = HTTPResponse.Rest(end: rest.end) {
        do throws(JSONRPCError) { return try await rest.next() } catch {
          throw StreamAborted(description: error.message)
        }
      }
    }
    // `Hero-Unreachable` and `Hero-Ignored`, if the calls reported unreachable nodes or ignored fields.
    let notes = call.noteHeaders
    if !notes.isEmpty { response.headers += notes }
    if let trace = call.trace { response.headers.append(("traceresponse", trace.response)) }
    return response
  }

  private func metricsResponse(_ request: HTTPRequest) async -> HTTPResponse {
    let call = APICall(request)
    do throws(JSONRPCError) { try authenticator.admitToMetrics(call) } catch {
      metrics.count(method: nil, code: error.code)
      // The key is valid, but has exceeded its rate.
      if error.code == ErrorCode.unavailable { return .text("\(error.message)\n", status: 503) }
      audit?.refused("GET /metrics", key: call.bearer.map(authenticator.keyState), request.client)
      await authenticator.delayResponse(call)
      var response = HTTPResponse.text("\(error.message)\n", status: 401)
      response.headers.append(("WWW-Authenticate", "Bearer"))
      return response
    }
    return .bytes(await metrics.exposition(), contentType: "text/plain; version=0.0.4; charset=utf-8")
  }

  /// Returns the key in `Authorization: Bearer KEY` (RFC 6750, section 2.1). The scheme is case-insensitive.
  static func bearer(_ headers: HTTPHeaders) -> String? {
    // "Bearer" and a space (0x20) take 7 bytes. Setting bit 0x20 lowercases an ASCII letter.
    guard let value = headers["authorization"]?.utf8, value.count > 7,
      value.prefix(6).lazy.map({ $0 | 0x20 }).elementsEqual("bearer".utf8), value.dropFirst(6).first == 0x20
    else { return nil }
    return String(Substring(value.dropFirst(7).drop { $0 == 0x20 }))
  }

  /// With `?drained=404`, a balancer learns to send no new calls, and to let those in flight finish.
  private func readiness(_ request: HTTPRequest) async -> HTTPResponse {
    let registry = request.queryFields["drained"] == "404" ? api.withLock { $0?.registry } : nil
    if let registry, registry.context.lifecycle.phase > .open { return .text("stopping\n", status: 404) }
    if let reason = await unreadiness() { return .text("not ready: \(reason)\n", status: 503) }
    if registry?.view.ownership.isDrained == true { return .text("drained\n", status: 404) }
    guard let notice = await notice() else { return .text("ready\n") }
    return .text("ready; \(notice)\n")
  }

  /// Returns a callback that formats the HTTP server's own 401, 413 and 503 responses as JSON-RPC errors.
  public static func errorBody(
    maxRequestBytes: Int
  ) -> @Sendable (_ status: Int, _ reason: String) -> (contentType: String, bytes: [UInt8])? {
    { status, reason in
      let error: JSONRPCError
      switch status {
      case 401: error = .unauthorized(reason)
      case 413: error = .requestTooBig(limit: maxRequestBytes)
      case 503: error = .unavailable(reason, retryAfterMilliseconds: 1000)
      default: return nil
      }
      let answer: JSON = ["jsonrpc": "2.0", "id": nil, "error": error.json]
      return ("application/json", answer.serialized())
    }
  }
}

/// Why a streamed response was aborted, for the log.
private struct StreamAborted: Error, CustomStringConvertible {
  let description: String
}
