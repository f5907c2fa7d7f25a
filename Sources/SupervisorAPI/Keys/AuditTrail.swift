import ExactText
import HTTPServer
import JSONRPC
import Supervisor

/// One audited call. It holds names and the outcome, never a payload, variables or a secret.
public struct AuditEntry: Hashable, Sendable {
  /// Why a call is audited.
  public enum Kind: Sendable {
    /// The call changed something, or tried to.
    case change
    /// The key was missing, invalid, or not authorized for the call.
    case refusal
    /// A long-running call was accepted; its response follows when the job ends.
    case acceptance
  }

  /// Why the call was recorded.
  public let kind: Kind
  /// Identifies the caller's key: `user key 2`, `key "ci"`, `local key`, `no key`, `unknown key`, `key "ci" expired` or
  /// `key "ci" revoked`.
  public let key: String
  /// The client; `nil` if the call did not arrive over a connection.
  public let peer: HTTPPeer?
  /// The JSON-RPC method, or a description of the request such as `GET /metrics`.
  public let method: String
  /// The runners, jobs and other objects that the parameters named.
  public let subjects: [Subject]
  /// The JSON-RPC error code; `nil` on success.
  public let code: Int?

  /// `ok`, `accepted`, or the code of its error.
  public var outcome: String { code.map(String.init) ?? (kind == .acceptance ? "accepted" : "ok") }

  /// An object that a call's parameters named.
  public struct Subject: Hashable, Sendable {
    /// The type of object, such as `runner`, `job`, `queue` or `node`. The API key that `key.create` or `key.revoke`
    /// names has the type `named`.
    public let kind: String
    /// The name as the caller sent it, possibly invalid, truncated to 256 bytes.
    public let name: String
  }
}

/// Reports mutating calls (`MethodTraits.subjects`), and every call whose key was rejected, to the audit log.
public struct AuditTrail: Sendable {
  private let hasOnlyLocalKey: Bool
  /// Returns whether to record a method's changes.
  private let keeps: @Sendable (_ method: String) -> Bool
  private let record: @Sendable (AuditEntry) -> Void

  /// Creates a trail that passes its entries to `record`.
  /// - Parameters:
  ///   - hasOnlyLocalKey: whether the only key is the one that the node generated for itself.
  ///   - keeps: returns whether to record a method's changes. Refusals are always recorded.
  ///   - record: gets each entry once its call has ended, or was accepted.
  public init(
    hasOnlyLocalKey: Bool, keeps: @escaping @Sendable (_ method: String) -> Bool,
    record: @escaping @Sendable (AuditEntry) -> Void
  ) {
    self.hasOnlyLocalKey = hasOnlyLocalKey
    self.keeps = keeps
    self.record = record
  }

  /// Whether the method may be called thousands of times a second, too often to log.
  package static func isFrequent(_ method: String) -> Bool { MethodTraits.of(method).isFrequent }

  /// Returns the method with auditing attached.
  func auditing(_ method: Method<APICall>, _ keys: Authenticator) -> Method<APICall> {
    let (name, traits) = (method.name, MethodTraits.of(method.name))
    let recordsChanges = traits.subjects != nil && keeps(name)
    return method.observed { (params, call, error) in
      if error?.code == ErrorCode.unauthorized {
        emit(.refusal, name, params, call, keys, code: error?.code)
      } else if recordsChanges, error != nil || !traits.isAuditedEarly {
        emit(.change, name, params, call, keys, code: error?.code)
      }
    }
  }

  /// Records a long-running call once its key and parameters have been validated.
  func accepted(_ method: String, _ params: Params, _ call: APICall, _ keys: Authenticator) {
    if keeps(method) { emit(.acceptance, method, params, call, keys, code: nil) }
  }

  /// Records one of the changes that a call has made or attempted.
  func changedInPart(
    _ method: String, _ names: [String: String], _ params: Params, _ call: APICall, _ keys: Authenticator,
    code: Int? = nil
  ) {
    let subjects = names.map { AuditEntry.Subject(kind: $0.key, name: $0.value) }
    if keeps(method) { emit(.change, method, params, call, keys, code: code, adding: subjects) }
  }

  /// Records that a call's key was rejected for some of its jobs.
  func refusedInPart(_ method: String, _ params: Params, _ call: APICall, _ keys: Authenticator) {
    emit(.refusal, method, params, call, keys, code: ErrorCode.unauthorized)
  }

  /// Records an unauthorized request that was rejected before parsing, or that is not JSON-RPC.
  func refused(_ method: String, key: Authenticator.KeyState?, _ peer: HTTPPeer) {
    let code = ErrorCode.unauthorized
    record(AuditEntry(kind: .refusal, key: name(of: key), peer: peer, method: method, subjects: [], code: code))
  }

  private func emit(
    _ kind: AuditEntry.Kind, _ method: String, _ params: Params, _ call: APICall, _ keys: Authenticator, code: Int?,
    adding others: [AuditEntry.Subject] = []
  ) {
    let subjects = (MethodTraits.of(method).subjects ?? []).compactMap { place in
      Self.text(at: place.path[...], in: params.object).map { AuditEntry.Subject(kind: place.kind, name: $0) }
    }
    let key = name(of: Authenticator.presentedKey(params.object["secret"]?.stringValue, call).map(keys.keyState))
    record(AuditEntry(kind: kind, key: key, peer: call.client, method: method, subjects: subjects + others, code: code))
  }

  private static func text(at path: ArraySlice<String>, in object: JSONObject) -> String? {
    guard let key = path.first, let value = object[key] else { return nil }
    // Whoever knows a lease's text can act as the job's worker, so record only the job's id.
    if key.isExactly("lease") { return value.stringValue.flatMap(WorkLease.init(text:))?.job.rawValue }
    if key.isExactly("token_secret") { return value.stringValue.map { IssuedToken.id(hash: CreatedKey.hash(of: $0)) } }
    if path.count == 1 { return summary(of: value)?.shortened(toBytes: 256) }
    return value.objectValue.flatMap { text(at: path.dropFirst(), in: $0) }
  }

  /// Returns a scalar as text, and a list of jobs or ids as its count followed by the first ten ids.
  private static func summary(of value: JSON) -> String? {
    switch value {
    case .int, .double, .bool: value.text
    case .array(let jobs):
      (["\(jobs.count)"] + jobs.prefix(10).compactMap { ($0["id"] ?? $0).stringValue?.shortened(toBytes: 256) }).joined(
        separator: " ")
    default: value.stringValue
    }
  }

  private func name(of key: Authenticator.KeyState?) -> String {
    switch key {
    case nil: "no key"
    case .unknown: "unknown key"
    case .expired(let name): "key \"\(name)\" expired"
    case .revoked(let name), .orphaned(let name): "key \"\(name)\" revoked"
    case .valid(_, _, let label): name(of: label)
    }
  }

  /// Returns a key's display name for audit entries and job events.
  func name(of key: Authenticator.KeyState.Label) -> String {
    switch key {
    case .created(let name): "key \"\(name)\""
    case .service(let name): "service \"\(name)\""
    case .configured(let scope, let number): hasOnlyLocalKey ? "local key" : "\(scope.rawValue) key \(number)"
    }
  }
}
