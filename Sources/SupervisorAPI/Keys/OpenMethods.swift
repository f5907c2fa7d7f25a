import EventLoop
import Glibc
import HTTPServer

/// Who may call, without a key, the methods that have no `secret` in the API contract, `openrpc.json`.
///
/// Clients of the contract send no key to these methods, so an unconfigured node accepts local calls. Once any setting
/// suggests that untrusted callers may reach the API, a key is required.
public enum OpenMethods: Hashable, Sendable {
  /// Open to anyone who can reach the node, by explicit configuration.
  case toAll
  /// Open to local requests (`RequestOrigin.thisMachine`) of the node's user and root. Other users get `harmless`.
  case toThisMachine
  /// Every caller needs a key.
  /// - Parameter reason: the setting that closed them, in words for the client and for the log.
  case closed(reason: String)

  /// The setting `auth.open_methods`.
  public enum Setting: Sendable {
    case automatic, always, never
  }

  /// Signs that untrusted callers may reach the API: a configured key, settings for remote access, or jobs that are
  /// isolated from the node. Any one of them is a reason to require a key.
  public struct Openings: Sendable {
    /// The settings that hold a key, such as `auth.user_secrets`. The node's self-generated key does not count.
    public var keySettings: [String] = []
    /// Whether `api.allowed_hosts` is set.
    public var hasAllowedHosts = false
    /// Whether `api.cors_origins` is set.
    public var hasCORSOrigins = false
    /// Whether `api.trusted_proxies` is set.
    public var hasTrustedProxies = false
    /// Whether `api.tls` is set.
    public var hasTLS = false
    /// The TCP addresses on which the API listens.
    public var listeners: [SocketAddress] = []
    /// Executors whose jobs run as a different local user, who must not be able to read the API.
    public var executorsOfOtherUsers: [String] = []
    /// Executors whose jobs run in a sandbox. If it shares the node's network, their calls to the API look local.
    public var executorsWithSandbox: [String] = []
    /// Whether any jobs are confined. Their calls to the API look local too.
    package var confinesJobs = false

    /// Describes a node with none of these signs.
    public init() {}
  }

  /// The methods of the core API that take no key and change nothing. `"core_reads"` opens them, and no others.
  static let coreReads: Set<String> = [
    "list_runners", "jobs.list", "job.status", "job.result", "get_runner_status", "get_all_runner_status",
    "get_all_status",
  ]

  /// What any local user may call, since it changes nothing and shows no job's contents.
  static let harmless: Set<String> = [
    "list_runners", "job.status", "get_runner_status", "get_all_runner_status", "get_all_status", metrics,
  ]
  /// Stands for the metrics page among the names of methods.
  static let metrics = "GET /metrics"
  private static let ownUser = geteuid()

  /// Why a local user may call only `harmless` methods; `nil` for the node's user and root, who can read its files.
  /// - Parameter uid: `nil` if it is unknown.
  static func refusal(ofUser uid: UInt32?) -> String? {
    if uid == ownUser || uid == 0 { return nil }
    let sender = uid.map { "the request is from uid \($0)" } ?? "the user who sent the request cannot be identified"
    return "\(sender), and without a key only the node's user (uid \(ownUser)) and root may call this method"
  }

  /// Resolves the setting. `automatic` allows local requests unless `openings` has a reason to require a key.
  public static func decide(_ setting: Setting, _ openings: Openings) -> OpenMethods {
    switch setting {
    case .always: .toAll
    case .never: .closed(reason: "auth.open_methods is false")
    case .automatic: openings.reason.map { .closed(reason: $0) } ?? .toThisMachine
    }
  }

  /// Why a request without a key is refused; `nil` when it is not.
  func refusal(of origin: RequestOrigin) -> String? {
    switch (self, origin) {
    case (.toAll, _), (.toThisMachine, .thisMachine): nil
    case (.closed(let reason), _): reason
    case (.toThisMachine, .proxy(let field)):
      "the request came through a proxy (\(field)), and without a configured key this node serves its own machine only"
    case (.toThisMachine, .elsewhere):
      "the request is not from this machine, and without a configured key this node serves its own machine only"
    }
  }
}

extension OpenMethods.Openings {
  /// The first reason to require a key, if any.
  fileprivate var reason: String? {
    if let setting = keySettings.first { return "\(setting) is set" }
    if hasAllowedHosts { return "api.allowed_hosts is set" }
    if hasCORSOrigins { return "api.cors_origins is set" }
    if hasTrustedProxies { return "api.trusted_proxies is set" }
    if hasTLS { return "api.tls is set" }
    if let address = listeners.first(where: { !$0.isLoopback }) {
      return "the node listens on \(address), which other machines can reach"
    }
    if listeners.count > 1 { return "the node listens on more than one address" }
    if let executor = executorsWithSandbox.first { return "executors.\(executor).sandbox isolates jobs from the node" }
    if let executor = executorsOfOtherUsers.first {
      return "executors.\(executor).user is another user than the node's"
    }
    return confinesJobs ? "jobs.confine isolates jobs from the node" : nil
  }
}
