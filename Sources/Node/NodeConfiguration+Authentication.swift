import EventLoop
import Logging
import NodeSettings
import Supervisor
import SupervisorAPI
import Terminal

extension NodeConfiguration {
  /// Builds the authenticator from the configured keys. If there are none, loads or creates a local admin key.
  func makeAuthenticator(
    _ executors: Executors, createdKeys: KeyDirectory, on loop: EventLoop, logger: Logger
  ) throws -> Authenticator {
    var admins = auth.adminSecrets
    if !auth.hasKeys {
      guard api.listen.isLoopback else {
        throw CommandFailure.usage(
          "api.listen is \(api.listen), which other machines can reach, and no key is configured",
          hints: ["set auth.admin_secrets, e.g. [\"file:admin.secret\"], or listen on 127.0.0.1"])
      }
      if cluster.isConfigured {
        logger.warning("no key is configured: each node generates its own; set auth.admin_secrets")
      }
      do throws(FileBytes.Failure) {
        admins = [try AdminSecretFile.loadOrCreate(in: dataDirectory)]
      } catch {
        throw CommandFailure.failed("cannot load the admin key: \(error.path): \(error.reason)")
      }
      if let warning = AdminSecretFile.permissionWarning(in: dataDirectory) { logger.warning("\(warning)") }
    }
    let keys: [(Scope, [Secret])] = [
      (.admin, admins), (.user, auth.userSecrets), (.register, auth.registerSecrets),
    ]
    return Authenticator(
      keys: keys.flatMap { scope, secrets in secrets.map { (scope: scope, secret: $0.reveal()) } },
      created: createdKeys, guesses: GuessDelay(on: loop), openMethods: try openMethods(executors),
      opensCoreReads: auth.opensCoreReads, callsPerSecond: auth.maxCallsPerSecond,
      callsPerSecondPerCaller: auth.maxCallsPerSecondPerCaller, logger: logger)
  }

  /// Decides who may call the open methods: those for which the API contract (`openrpc.json`) requires no key.
  private func openMethods(_ executors: Executors) throws -> OpenMethods {
    if auth.opensCoreReads { return .closed(reason: "auth.open_methods is \"core_reads\"") }
    var openings = openings
    openings.listeners = [try api.listen.socketAddress]
    openings.executorsOfOtherUsers = executors.ofOtherUsers.map(\.rawValue)
    openings.executorsWithSandbox = executors.sandboxed.map(\.configuration.name.rawValue)
    openings.confinesJobs = !executors.names(isolatedAs: .ofConfinement).isEmpty
    return OpenMethods.decide(auth.openMethods, openings)
  }
}

extension Authenticator {
  /// Logs at each start whether the API is open, so that an operator can see it.
  func logOpenMethods(to logger: Logger) {
    if opensCoreReads {
      return logger.warning(
        "anyone who can reach the API can read jobs and runners without a key: auth.open_methods is \"core_reads\"")
    }
    switch openMethods {
    case .toAll:
      logger.warning(
        "anyone who can reach the API can read jobs and stop runners without a key: auth.open_methods is true")
    case .toThisMachine:
      logger.info(
        "local clients need no API key for methods without a secret parameter if they run as this user or root")
    case .closed(let reason): logger.info("all API methods require a key", metadata: ["reason": "\(reason)"])
    }
  }
}
