/// The error codes that the server sends and clients match.
///
/// The first five are those of JSON-RPC 2.0, section 5.1. -32007 to -32010 follow the Rust library jsonrpsee.
public enum ErrorCode {
  /// The body is not valid JSON.
  public static let parseError = -32700
  /// The JSON is not a valid request or batch.
  public static let invalidRequest = -32600
  /// No method has this name.
  public static let methodNotFound = -32601
  /// A parameter is missing, unknown or invalid.
  public static let invalidParams = -32602
  /// The server failed unexpectedly.
  public static let internalError = -32603
  /// The key is missing or invalid, or does not permit the call.
  public static let unauthorized = -32001
  /// The named object does not exist.
  public static let notFound = -32002
  /// The current state does not allow the operation.
  public static let wrongState = -32003
  /// An id, name or unique key is already in use.
  public static let conflict = -32004
  /// The server cannot reach a peer that the call needs.
  public static let unreachable = -32005
  /// The request exceeds the size limit.
  public static let requestTooBig = -32007
  /// The response exceeds the size limit.
  public static let responseTooBig = -32008
  /// A temporary failure; the client may retry.
  public static let unavailable = -32009
  /// The batch has too many requests.
  public static let batchTooBig = -32010
  /// The work did not end within the caller's timeout.
  public static let notFinished = -32011

  /// The `data.cause` of `invalidParams` for a name that the method does not have.
  package static let unknownParameterCause = "unknown_parameter"

  /// The `data.cause` of an error that has no more specific one. The other codes have only one meaning.
  static let generalCauses = [
    invalidParams: "invalid_params", unauthorized: "unauthorized", notFound: "not_found", wrongState: "wrong_state",
    conflict: "conflict", unreachable: "unreachable", unavailable: "unavailable",
  ]
}
