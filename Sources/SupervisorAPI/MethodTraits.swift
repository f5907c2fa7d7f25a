/// Who may call a method, and what the audit log records of it: its `x-traits` in `openrpc.json`.
struct MethodTraits: Sendable {
  /// A parameter that the audit log names.
  struct Subject {
    let path: [String]
    let kind: String

    init(_ path: [String], _ kind: String) { (self.path, self.kind) = (path, kind) }
  }

  /// The key needs one of these, or admin.
  var scopes: [Scope]
  /// A second scope that the key needs.
  var alsoScope: Scope?
  /// A call with the parameter `lease` needs a key with one of these instead.
  var leaseScopes: [Scope]?
  /// Whether the callers that `OpenMethods` allows need no key.
  var isOpen = false
  /// Whether a trigger-only key is accepted. The method must enforce its grant.
  var acceptsTrigger = false
  /// Whether a key that is limited to some runners is refused.
  var needsAllRunners = false
  /// `nil` if only refusals are audited.
  var subjects: [Subject]?
  /// Whether the method reports its acceptance itself, for example so that the caller is known while a job runs. Its
  /// end is then recorded only if it fails.
  var isAuditedEarly = false
  /// Whether it may be called thousands of times a second.
  var isFrequent = false

  /// Returns a method's traits. One that `openrpc.json` does not describe needs an admin key.
  static func of(_ method: String) -> MethodTraits { all[method] ?? MethodTraits(scopes: [.admin]) }
}
