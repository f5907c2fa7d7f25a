import COpenSSL
import ExactText
import Glibc
import HTTPServer
import JSONRPC
import Logging
import Supervisor
import TLS

/// What a key allows.
public enum Scope: String, Sendable, CaseIterable {
  /// Allows every method.
  case admin
  /// Allows creating, controlling and reading jobs.
  case user
  /// Allows registering and controlling runners.
  case register
  /// Allows read-only access: states, results, output, lists and metrics.
  case read
  /// Allows only executing jobs as a remote worker.
  case worker
}

/// Validates API keys and enforces their scopes and rate limits.
public final class Authenticator: Sendable {
  static let missingKey = "API key required; send it as Authorization: Bearer or as params.secret"

  /// The configured keys. `scopes` holds only `scope`, so that a call need not allocate that set.
  private let keys: [(scope: Scope, scopes: Set<Scope>, secret: [UInt8])]
  /// The keys created at run time.
  package let created: KeyDirectory
  package let workerKeys = WorkerKeys()
  private let configuredOpenMethods: OpenMethods
  /// Whether anyone may call `OpenMethods.coreReads` without a key, whatever `openMethods` is.
  package let opensCoreReads: Bool
  /// Counts keyless requests that were refused because they came through a proxy.
  private let proxied: ProxiedRequests
  /// Counts wrong keys and delays the responses to addresses that send many.
  let guesses: GuessDelay
  private let rates: CallRates<KeyState.Label>?
  /// Rate limits per `caller_id`, keyed by its hash because the id may be long.
  private let callerRates: CallRates<Int>?

  /// Creates an authenticator that accepts both configured and run-time keys.
  /// - Parameters:
  ///   - keys: the configured keys.
  ///   - created: the keys created at run time.
  ///   - guesses: where wrong keys are counted.
  ///   - callsPerSecond: the rate limit of each non-admin key; `nil` for no limit.
  ///   - callsPerSecondPerCaller: bounds the calls that create jobs of one `caller_id`; `nil` for no bound.
  public convenience init(
    keys: [(scope: Scope, secret: String)], created: KeyDirectory, guesses: GuessDelay, openMethods: OpenMethods,
    callsPerSecond: Int? = nil, callsPerSecondPerCaller: Int? = nil, logger: Logger
  ) {
    self.init(
      keys: keys, created: created, guesses: guesses, openMethods: openMethods, opensCoreReads: false,
      callsPerSecond: callsPerSecond, callsPerSecondPerCaller: callsPerSecondPerCaller, logger: logger)
  }

  package init(
    keys: [(scope: Scope, secret: String)], created: KeyDirectory, guesses: GuessDelay, openMethods: OpenMethods,
    opensCoreReads: Bool, callsPerSecond: Int?, callsPerSecondPerCaller: Int?, logger: Logger
  ) {
    self.opensCoreReads = opensCoreReads
    rates = callsPerSecond.map { CallRates(perSecond: $0, of: "key", setting: MessageText.keyRateSetting) }
    callerRates = callsPerSecondPerCaller.map {
      CallRates(perSecond: $0, of: "caller_id", setting: "auth.max_calls_per_second_per_caller")
    }
    self.keys = keys.map { ($0.scope, [$0.scope], Array($0.secret.utf8)) }
    self.created = created
    self.guesses = guesses
    configuredOpenMethods = openMethods
    proxied = ProxiedRequests(logger: logger)
  }

  /// Who may currently call, without a key, the methods that have no `secret` parameter in the API contract
  /// (`openrpc.json`). A key created at run time ends keyless local access, just as a configured key does.
  public var openMethods: OpenMethods {
    configuredOpenMethods == .toThisMachine && created.hasEverHadKeys
      ? .closed(reason: "a key was created") : configuredOpenMethods
  }

  /// Authorizes a call by its method's traits, and by the key given as `secret` or as the bearer key.
  /// - Parameters:
  ///   - fields: if given, any other parameter is rejected once the key has been accepted.
  ///   - isNew: `false` when rechecking a call that already counted against the rate limit (`CallRates`).
  func admit(
    _ params: Params, _ call: APICall, fields: [String]? = nil, isNew: Bool = true
  ) throws(JSONRPCError) -> Grant {
    var traits = MethodTraits.of(params.method)
    if let scopes = traits.leaseScopes, params.optional("lease") != nil { traits = MethodTraits(scopes: scopes) }
    let secret = try params.optionalString("secret")
    guard traits.isOpen || Self.presentedKey(secret, call) != nil else {
      throw .unauthorized(Self.missingKey, reason: "params.secret or the header Authorization: Bearer is missing")
    }
    let grant = try admit(
      traits.scopes, secret: secret, call, isNew: isNew, orTrigger: traits.acceptsTrigger, method: params.method)
    if let scope = traits.alsoScope { try require(scope, params, call) }
    if traits.needsAllRunners { try grant.requireAllRunners() }
    if let fields { try params.refuseOthers(than: fields) }
    return grant
  }

  /// Checks that the key of an admitted call has a further scope, or admin.
  func require(_ scope: Scope, _ params: Params, _ call: APICall) throws(JSONRPCError) {
    _ = try admit([scope], secret: try params.optionalString("secret"), call, isNew: false)
  }

  /// Whether the key of an admitted call could also call another method that only reads.
  func allows(_ method: String, _ params: Params, _ call: APICall) -> Bool {
    let (traits, secret) = (MethodTraits.of(method), try? params.optionalString("secret"))
    guard traits.isOpen || Self.presentedKey(secret, call) != nil,
      let grant = try? admit(traits.scopes, secret: secret, call, isNew: false, method: method)
    else { return false }
    return !traits.needsAllRunners || grant.allowsAllRunners
  }

  /// Counts a call that creates these jobs against the rate limit of each distinct `caller_id` among them.
  /// - Throws: `unavailable` (-32009) if one of them is over its rate. The call then counts for none of them.
  func countCall(creating jobs: some Sequence<Job>) throws(JSONRPCError) {
    try callerRates?.take(from: Set(jobs.lazy.map { ExactText($0.callerID).hashValue }))
  }

  /// Checks the key of a call again after it has waited.
  /// - Throws: `unauthorized` (-32001) if the key has been revoked or has expired meanwhile.
  func recheck(_ params: Params, _ call: APICall) throws(JSONRPCError) {
    guard let given = Self.presentedKey(try params.optionalString("secret"), call),
      created.hasEverHadKeys || Login.isToken(given) || WorkerKeys.isKey(given)
    else {
      return
    }
    let keyState = keyState(of: given)
    if !keyState.isValid { throw keyState.error }
  }

  /// Authorizes `GET /metrics`, which needs a key unless `openMethods` allows the caller. A key that is presented must
  /// have read access to all runners.
  func admitToMetrics(_ call: APICall) throws(JSONRPCError) {
    try admit([.user, .register, .read], secret: nil, call, method: OpenMethods.metrics).requireAllRunners()
  }

  /// The identity and permissions of a caller's key.
  struct Holder {
    /// The name of a run-time key, or the scope of a configured key; `nil` without a key.
    var name: String?
    var scopes: Set<Scope> = []
    var grant = Grant.everything
  }

  /// Identifies the caller.
  /// - Throws: `unauthorized` (-32001) if the key is invalid, or is missing but required.
  func holder(secret: String?, _ call: APICall, orTrigger: Bool = false) throws(JSONRPCError) -> Holder {
    let grant = try admit(Scope.allCases, secret: secret, call, orTrigger: orTrigger)
    guard let given = Self.presentedKey(secret, call), case .valid(let scopes, _, let label) = keyState(of: given)
    else {
      return Holder()
    }
    switch label {
    case .configured(let scope, _): return Holder(name: "\(scope.rawValue) key", scopes: scopes, grant: grant)
    case .created(let name): return Holder(name: name.rawValue, scopes: scopes, grant: grant)
    case .service(let name): return Holder(name: "service \(name)", scopes: scopes, grant: grant)
    }
  }

  private func admit(
    _ scopes: [Scope], secret: String?, _ call: APICall, isNew: Bool = true, orTrigger: Bool = false,
    method: String = ""
  ) throws(JSONRPCError) -> Grant {
    if let given = Self.presentedKey(secret, call) {
      return try check(given, scopes, call, isNew: isNew, orTrigger: orTrigger)
    }
    if let refusal = refusal(of: call, method: method) { throw refusal }
    return .everything
  }

  /// Returns the key that a call presents: its `secret` parameter, or else its bearer key.
  static func presentedKey(_ secret: String?, _ call: APICall) -> String? {
    secret.flatMap { $0.isEmpty ? nil : $0 } ?? call.bearer
  }

  /// Returns the error for a request without any key, or `nil` if the request is allowed.
  /// - Parameter method: `nil` if the request is not parsed yet.
  func refusal(of call: APICall, method: String?) -> JSONRPCError? {
    var isCoreRead: Bool? { method.map(OpenMethods.coreReads.contains) }
    if opensCoreReads, isCoreRead != false { return nil }
    let openMethods = openMethods
    var reason = openMethods.refusal(of: call.origin)
    if reason == nil, case .toThisMachine = openMethods, let method, !OpenMethods.harmless.contains(method) {
      reason = OpenMethods.refusal(ofUser: call.user?.uid)
    }
    guard let reason else { return nil }
    if openMethods == .toThisMachine, case .proxy(let field) = call.origin { proxied.refused(call, field: field) }
    let value = isCoreRead == true ? "\"core_reads\"" : "true"
    return .unauthorized("\(Self.missingKey); auth.open_methods: \(value) admits clients without one", since: reason)
  }

  /// The authentication metrics for `GET /metrics`.
  public var families: [Metrics.Family] {
    let counts = created.counts
    return [
      .init(
        "hero_open_methods", "gauge", "1 if methods without a secret parameter can be called without an API key.",
        opensCoreReads || openMethods.refusal(of: .thisMachine) == nil ? 1 : 0),
      .init(
        "hero_proxied_requests_refused_total", "counter",
        "Proxied requests rejected because keyless access is local only.",
        Double(proxied.count)),
      .init(
        "hero_created_keys", "gauge", "API keys created at run time, by state.",
        [("valid", counts.valid), ("expired", counts.expired), ("revoked", counts.revoked)].map {
          ([("state", $0.0)], Double($0.1))
        }),
    ] + guesses.families
  }

  private func check(
    _ secret: String, _ scopes: [Scope], _ call: APICall, isNew: Bool = true, orTrigger: Bool = false
  ) throws(JSONRPCError) -> Grant {
    let keyState = keyState(of: secret)
    guard case .valid(let allowed, var grant, let label) = keyState else {
      call.add(wrongKey: keyState.reason)
      throw keyState.error
    }
    grant.label = label
    call.capacity?.markAuthenticated()
    if isNew, let rates, !allowed.contains(.admin) { try rates.take(from: CollectionOfOne(label)) }
    if grant.templates != nil {
      if orTrigger { return grant }
      throw .unauthorized("a trigger-only key can only start its templates, and read and stop their runs")
    }
    guard !allowed.contains(.admin), allowed.isDisjoint(with: scopes) else { return grant }
    throw .unauthorized(
      "the key does not have the scope \(scopes.map { "\"\($0.rawValue)\"" }.joined(separator: " or "))")
  }

  // MARK: Keys

  /// The result of looking up a key.
  enum KeyState {
    /// - Parameter label: identifies the key in logs.
    case valid(Set<Scope>, Grant, label: Label)
    case expired(KeyName)
    case revoked(KeyName)
    case orphaned(KeyName)
    case unknown

    /// Identifies a key by its name, or by its scope and 1-based position among the configured keys of that scope.
    enum Label: Hashable {
      case configured(Scope, number: Int)
      case created(KeyName)
      case service(String)
    }

    var isValid: Bool { if case .valid = self { true } else { false } }

    /// The error for the client.
    var error: JSONRPCError {
      switch self {
      case .expired: .unauthorized("the key has expired")
      case .revoked: .unauthorized("the key was revoked")
      case .orphaned: .unauthorized("the templates or runners of this key were deleted; create a new key")
      case .valid, .unknown: .unauthorized("invalid API key", reason: "the key is not known here")
      }
    }

    /// The `reason` label of `hero_wrong_keys_total`.
    var reason: String {
      switch self {
      case .expired: "expired"
      case .revoked, .orphaned: "revoked"
      case .valid, .unknown: "unknown"
      }
    }
  }

  func keyState(of secret: String) -> KeyState {
    let given = Array(secret.utf8)
    var scopes: Set<Scope> = []
    var label: KeyState.Label?
    // Compare against every key in constant time, so that timing reveals nothing but their lengths.
    for (index, key) in keys.enumerated() {
      guard key.secret.count == given.count, CRYPTO_memcmp(key.secret, given, given.count) == 0 else { continue }
      scopes = scopes.isEmpty ? key.scopes : scopes.union(key.scopes)
      label = label ?? .configured(key.scope, number: keys[...index].count { $0.scope == key.scope })
    }
    if let label { return .valid(scopes, Grant(runners: nil, isAdmin: scopes.contains(.admin)), label: label) }
    if WorkerKeys.isKey(secret) { return workerKeys.state(of: secret) }
    guard Login.isToken(secret) else { return keyState(found: created.find(secret)) }
    guard let hash = created.keyHash(ofLogin: secret) else { return .unknown }
    if let key = keys.first(where: { SHA256.digest($0.secret) == hash }) {
      return keyState(of: String(decoding: key.secret, as: UTF8.self))
    }
    return keyState(found: created.find(hash: hash))
  }

  private func keyState(found: KeyDirectory.Finding?) -> KeyState {
    switch found {
    case .valid(let name, let key):
      return .valid(key.scopes, key.grant, label: .created(name))
    case .expired(let name): return .expired(name)
    case .revoked(let name): return .revoked(name)
    case .orphaned(let name): return .orphaned(name)
    case nil: return .unknown
    }
  }

  /// Whether this is a key of any scope.
  func isValidKey(_ secret: String) -> Bool { keyState(of: secret).isValid }

  /// Delays the response to a request with invalid keys if its address has sent too many of them.
  func delayResponse(_ call: APICall) async {
    await guesses.wait(for: call.client, reasons: call.wrongKeys)
  }

  /// A new random key: 256 bits, in hexadecimal.
  public static func makeSecret() -> String {
    var bytes = [UInt8](repeating: 0, count: 32)
    precondition(getentropy(&bytes, bytes.count) == 0, "the kernel gave no random bytes for a key")
    return bytes.hexadecimal
  }
}
