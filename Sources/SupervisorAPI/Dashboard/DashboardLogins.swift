import Cluster
import ExactText
import Gossip
import HTTPServer
import JSONRPC
import Supervisor

/// Keeps a browser logged in across reloads, without storing its key.
///
/// A login's token is derived from two random values: an HttpOnly cookie, which scripts cannot read, and a proof in the
/// page's storage, which other origins cannot read. A cookie alone would not do, because browsers also send it to other
/// ports of the host. The API never accepts cookies: the page presents the token like a key, so any member accepts it
/// and no request can be forged.
public struct DashboardLogins: Sendable {
  /// Bounds the records that one key can create, including those of logins that have ended.
  private static let maximumPerKey = 500

  private let api: SupervisorAPI

  package init(_ api: SupervisorAPI) { self.api = api }

  /// Handles a POST to `/dashboard/login`, `/dashboard/resume` or `/dashboard/logout`.
  func answer(_ request: HTTPRequest) async -> HTTPResponse {
    let call = APICall(request)
    do throws(JSONRPCError) {
      switch ExactText(request.path) {
      case "/dashboard/login": return try await logIn(request, call)
      case "/dashboard/resume": return resume(request)
      default: return try await logOut(request, call)
      }
    } catch {
      guard error.code == ErrorCode.unauthorized else { return .text("\(error.message)\n", status: 503) }
      api.audit?.refused("POST \(request.path)", key: call.bearer.map(api.authenticator.keyState), request.client)
      await api.authenticator.delayResponse(call)
      var response = HTTPResponse.text("\(error.message)\n", status: 401)
      response.headers.append(("WWW-Authenticate", "Bearer"))
      return response
    }
  }

  private func logIn(_ request: HTTPRequest, _ call: APICall) async throws(JSONRPCError) -> HTTPResponse {
    // A token that could start a login would outlive its own expiry and logout.
    guard let key = call.bearer, !Login.isToken(key), !WorkerKeys.isKey(key),
      let holder = try api.authenticator.holder(secret: nil, call).name
    else { throw .unauthorized("API key required; send it as Authorization: Bearer") }
    let (cookie, proof) = (Authenticator.makeSecret(), Authenticator.makeSecret())
    let token = Login.token(cookie: cookie, proof: proof)
    let login = Login(token: token, key: key, holder: holder, at: .now)
    try await api.writers.records.change(Login.kind, Login.recordName(of: token)) { (_, all) throws(JSONRPCError) in
      guard all.all(of: Login.kind).count(where: { Login(body: $0.body)?.holder == login.holder }) < Self.maximumPerKey
      else { throw .wrongState("This key has reached its limit of \(Self.maximumPerKey) recent logins", data: [:]) }
      return .set(body: login.body)
    }
    var response = Self.json(["token": .string(token), "proof": .string(proof)])
    response.headers.append(("Set-Cookie", Self.cookie(cookie, proof: proof, seconds: Login.lifetimeSeconds, request)))
    return response
  }

  /// Returns the token of the request's cookie and proof, or null if they belong to no valid login.
  private func resume(_ request: HTTPRequest) -> HTTPResponse {
    let proof = request.headers["hero-proof"] ?? ""
    let prefix = "\(Self.cookieName(proof))=".utf8
    for header in request.headers.values("cookie") {
      for pair in header.utf8.split(whereSeparator: "; ".utf8.contains) where pair.starts(with: prefix) {
        let token = Login.token(cookie: String(decoding: pair.dropFirst(prefix.count), as: UTF8.self), proof: proof)
        if api.authenticator.isValidKey(token) { return Self.json(["token": .string(token)]) }
      }
    }
    return Self.json(["token": .null])
  }

  private func logOut(_ request: HTTPRequest, _ call: APICall) async throws(JSONRPCError) -> HTTPResponse {
    guard let token = call.bearer, Login.isToken(token) else {
      throw .unauthorized("login token required; send it as Authorization: Bearer")
    }
    // Checked first, so that a stranger causes no writes.
    if await api.records?.record(Login.kind, Login.recordName(of: token)) != nil {
      try await api.writers.records.change(Login.kind, Login.recordName(of: token)) { (known, _) throws(JSONRPCError) in
        guard let known, !known.isRemoved else { return nil }
        return .remove(body: known.body)
      }
    }
    var response = Self.json(["token": .null])
    if let proof = request.headers["hero-proof"] {
      response.headers.append(("Set-Cookie", Self.cookie("", proof: proof, seconds: 0, request)))
    }
    return response
  }

  private static func json(_ value: JSON) -> HTTPResponse { .json(value.serialized()) }

  /// Each login has its own name, since dashboards on different ports of a host share their cookies.
  private static func cookieName(_ proof: String) -> String {
    "hero_\(Array(CreatedKey.hash(of: proof).prefix(6)).hexadecimal)"
  }

  private static func cookie(_ value: String, proof: String, seconds: Int64, _ request: HTTPRequest) -> String {
    // `Origin` has the browser's scheme, also behind a proxy that terminates TLS.
    let secure = request.headers["origin"]?.utf8.starts(with: "https:".utf8) == true ? "; Secure" : ""
    return
      "\(cookieName(proof))=\(value); Path=/dashboard/resume; Max-Age=\(seconds); HttpOnly; SameSite=Strict\(secure)"
  }
}
