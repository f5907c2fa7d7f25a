import ExactText
import HTTPServer
import JSONRPC
import JobFiles
import Supervisor
import Synchronization

// `GET /artifacts?job=ID&path=PATH` streams one artifact. A job chooses its bytes, so no browser may render them.

extension SupervisorAPI {
  func download(_ request: HTTPRequest) async -> HTTPResponse {
    let call = APICall(request)
    do throws(JSONRPCError) { return try await artifact(request.queryFields, call) } catch {
      let statuses = [
        ErrorCode.invalidParams: 400, ErrorCode.unauthorized: 401, ErrorCode.notFound: 404, ErrorCode.wrongState: 409,
      ]
      var response = HTTPResponse.text("\(error.message)\n", status: statuses[error.code] ?? 503)
      guard response.status == 401 else { return response }
      audit?.refused("GET /artifacts", key: call.bearer.map(authenticator.keyState), request.client)
      await authenticator.delayResponse(call)
      response.headers.append(("WWW-Authenticate", "Bearer"))
      return response
    }
  }

  private func artifact(_ query: [String: String], _ call: APICall) async throws(JSONRPCError) -> HTTPResponse {
    guard let id = query["job"], let path = query["path"] else {
      throw .invalidField("the query", "needs job and path")
    }
    var params = Params(["job_id": .string(id)], path: "query")
    params.method = "job.artifacts"
    let job = try await endedJob(params, call, fields: [])
    let files = try await mapFileErrors { try await registry.files.artifacts(of: job).files }
    guard let file = files.first(where: { $0.kind != .directory && $0.path.isExactly(path) }) else {
      throw .notFound("artifact", path)
    }
    let name = RelativePath.components(path).last!.utf8.map { "%\([$0].hexadecimal)" }.joined()
    var response = HTTPResponse.bytes([], contentType: "application/octet-stream")
    response.headers.append(("Content-Disposition", "attachment; filename*=UTF-8''\(name)"))
    response.contentSecurityPolicy = "sandbox; default-src 'none'; frame-ancestors 'none'"
    let rest = Mutex(file.chunks[...])
    let next: @Sendable () async throws -> [UInt8]? = {
      guard let name = rest.withLock({ $0.popFirst() }) else { return nil }
      return try await registry.files.artifactChunks([name], of: job).first
    }
    response.body = try await mapFileErrors { try await next() } ?? []
    if file.chunks.count > 1 {
      response.rest = HTTPResponse.Rest(end: [], next: next)
      response.streamedLength = file.size
    }
    return response
  }
}
