import ExactText

/// An error object (JSON-RPC 2.0, section 5.1).
public struct JSONRPCError: Error, Hashable, Sendable {
  /// The number by which clients identify the kind of error; see `ErrorCode`.
  public let code: Int
  /// A human-readable description that names what the error is about.
  public let message: String
  /// Machine-readable details, as an object.
  public let data: JSON?

  /// Creates an error with any code. Prefer the named factories.
  public init(code: Int, message: String, data: JSON? = nil) {
    self.code = code
    self.message = message
    self.data = data
  }

  // MARK: Standard errors

  /// The body is not valid JSON.
  public static func parseError(_ error: JSONParseError) -> JSONRPCError {
    JSONRPCError(
      code: ErrorCode.parseError, message: "Parse error: \(error.reason)",
      data: [
        "reason": .string(error.reason), "line": .int(Int64(error.line)), "column": .int(Int64(error.column)),
      ])
  }
  /// The JSON is not a valid request or batch.
  public static func invalidRequest(_ reason: String) -> JSONRPCError {
    JSONRPCError(
      code: ErrorCode.invalidRequest, message: "Invalid Request: \(reason)", data: ["reason": .string(reason)])
  }
  /// No method has this name.
  public static func methodNotFound(_ method: String) -> JSONRPCError {
    // No real method has a long name; truncate it so that the response does not outgrow the request.
    let name = method.utf8.count > 128 ? method.shortened(toBytes: 32) : method
    return JSONRPCError(
      code: ErrorCode.methodNotFound, message: "Method not found: \(name)", data: ["method": .string(name)])
  }
  /// A parameter is missing, unknown or invalid.
  /// - Parameters:
  ///   - field: its path, e.g. `params.job.timeout`.
  ///   - expected: completes "expected …", e.g. `a number from 0`.
  public static func invalidParams(field: String, expected: String, got: JSON? = nil) -> JSONRPCError {
    let found = got.map { ", got \($0.summary)" } ?? ""
    return invalidParams(field: field, expected: expected, problem: "expected \(expected)\(found)")
  }
  /// Like `invalidParams(field:expected:got:)`, with `problem` as the message. Programs read `expected` in `data`.
  package static func invalidParams(field: String, expected: String, problem: String) -> JSONRPCError {
    // The path may end in a client-chosen name of any length.
    let field = field.shortened(toBytes: 256)
    return JSONRPCError(
      code: ErrorCode.invalidParams, message: "Invalid params: \(field): \(problem)",
      data: ["field": .string(field), "expected": .string(expected)])
  }
  /// The server failed unexpectedly.
  public static func internalError(_ reason: String) -> JSONRPCError {
    JSONRPCError(code: ErrorCode.internalError, message: "Internal error: \(reason)", data: ["reason": .string(reason)])
  }

  // MARK: Server errors

  /// The key is missing or invalid, or does not permit the call.
  public static func unauthorized(_ reason: String) -> JSONRPCError {
    JSONRPCError(code: ErrorCode.unauthorized, message: "Unauthorized: \(reason)", data: ["reason": .string(reason)])
  }
  /// Like `unauthorized(_:)`, with an explanation of why a key is required.
  /// - Parameters:
  ///   - what: what was refused, for people.
  ///   - reason: why it needs a key at all, also in `data`.
  public static func unauthorized(_ what: String, since reason: String) -> JSONRPCError {
    JSONRPCError(
      code: ErrorCode.unauthorized, message: "Unauthorized: \(what) (\(reason))", data: ["reason": .string(reason)]
    )
  }
  /// Like `unauthorized(_:)`, with a message for people. Programs read `reason` in `data`.
  package static func unauthorized(_ message: String, reason: String) -> JSONRPCError {
    JSONRPCError(code: ErrorCode.unauthorized, message: "Unauthorized: \(message)", data: ["reason": .string(reason)])
  }
  /// The named object does not exist.
  /// - Parameter kind: such as `runner`, `job` or `schedule`; also the key under which `data` has the name.
  public static func notFound(_ kind: String, _ name: String) -> JSONRPCError {
    JSONRPCError(code: ErrorCode.notFound, message: "No \(kind) \"\(name)\"", data: [kind: .string(name)])
  }
  /// The current state does not allow the operation.
  public static func wrongState(_ message: String, data: JSON) -> JSONRPCError {
    JSONRPCError(code: ErrorCode.wrongState, message: message, data: data)
  }
  /// An id, name or unique key is already in use.
  public static func conflict(_ message: String, data: JSON) -> JSONRPCError {
    JSONRPCError(code: ErrorCode.conflict, message: message, data: data)
  }
  /// The request exceeds `limit` bytes.
  public static func requestTooBig(limit: Int) -> JSONRPCError {
    JSONRPCError(
      code: ErrorCode.requestTooBig, message: "The request exceeds max_request_bytes (\(limit))",
      data: ["limit": .int(Int64(limit))])
  }
  /// The response exceeds `limit` bytes. `hint` tells the client what to do instead.
  public static func responseTooBig(limit: Int, hint: String) -> JSONRPCError {
    JSONRPCError(
      code: ErrorCode.responseTooBig, message: "The response exceeds max_response_bytes (\(limit)); \(hint)",
      data: ["limit": .int(Int64(limit)), "hint": .string(hint)])
  }
  /// The call was executed, but its response would take the batch over `limit` bytes.
  public static func batchResponseTooBig(limit: Int) -> JSONRPCError {
    let hint = "send smaller batches"
    return JSONRPCError(
      code: ErrorCode.responseTooBig,
      message: "The call was executed, but the batch's responses exceed max_response_bytes (\(limit)); \(hint)",
      data: ["limit": .int(Int64(limit)), "hint": .string(hint)])
  }
  /// The job did not end within the caller's timeout.
  /// - Parameter data: the job's state so far.
  public static func notFinished(_ message: String, data: JSON) -> JSONRPCError {
    JSONRPCError(code: ErrorCode.notFinished, message: message, data: data)
  }
  /// The shared memory budget cannot cover the response or the work of building it.
  public static let budgetExhausted = unavailable(
    "the memory budget for calls in flight is exhausted", retryAfterMilliseconds: 1000)
  /// A temporary failure; the client may retry after the given delay.
  public static func unavailable(_ reason: String, retryAfterMilliseconds: Int) -> JSONRPCError {
    JSONRPCError(
      code: ErrorCode.unavailable, message: "Try again later: \(reason)",
      data: ["reason": .string(reason), "retry_after_ms": .int(Int64(retryAfterMilliseconds))])
  }
  /// The batch has more than `limit` requests.
  public static func batchTooBig(limit: Int, count: Int) -> JSONRPCError {
    JSONRPCError(
      code: ErrorCode.batchTooBig, message: "The batch has \(count) requests, more than max_batch (\(limit))",
      data: ["limit": .int(Int64(limit)), "count": .int(Int64(count))])
  }

  /// Serializes a complete error response to the request `id`.
  public func answer(to id: RequestID) -> [UInt8] {
    var bytes = [UInt8](#"{"jsonrpc":"2.0","id":"#.utf8)
    id.write(into: &bytes)
    bytes.append(contentsOf: #","error":"#.utf8)
    json.write(into: &bytes)
    bytes.append(UInt8(ascii: "}"))
    return bytes
  }

  /// Lets a client that is newer than this node say so.
  var asUnknownParameter: JSONRPCError { adding(cause: ErrorCode.unknownParameterCause) }

  /// Sets `data.cause`, unless the error has one.
  package func adding(cause: String) -> JSONRPCError {
    guard case .object(var details)? = data, details["cause"] == nil else { return self }
    details["cause"] = .string(cause)
    return JSONRPCError(code: code, message: message, data: .object(details))
  }

  /// The error as a JSON value.
  public var json: JSON {
    var object: JSONObject = ["code": .int(Int64(code)), "message": .string(message)]
    if let data = (ErrorCode.generalCauses[code].map(adding(cause:)) ?? self).data { object["data"] = data }
    return .object(object)
  }
}

extension JSON {
  /// Describes a rejected value. A string is never quoted, because it may be a secret.
  fileprivate var summary: String {
    switch self {
    case .int, .double, .bool: text
    case .array(let elements): elements.isEmpty ? "an empty array" : "an array of \(elements.count)"
    case .null, .string, .object: kind
    }
  }
}
