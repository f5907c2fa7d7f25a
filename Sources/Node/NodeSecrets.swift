import Catalog
import EventLoop
import Logging
import NodeSettings
import SupervisorAPI
import Terminal

/// Keeps a node's `SecretVault` supplied with keys.
struct NodeSecrets {
  let vault: SecretVault
  private let configuration: NodeConfiguration
  private let loop: EventLoop
  private let logger: Logger

  init(_ configuration: NodeConfiguration, on loop: EventLoop, logger: Logger) {
    self.configuration = configuration
    self.loop = loop
    self.logger = logger
    let makeKey: SecretVault.MakeKey = {
      let keys = try await loop.blocking { try configuration.makeSecretKey() }
      logger.notice("created secrets.keys in the data directory; back it up, since exports do not contain it")
      return keys
    }
    vault = SecretVault(
      node: configuration.nodeName, keys: configuration.secretKeys.reveal(),
      makeKey: configuration.makesSecretKey ? makeKey : nil)
  }

  /// Reads the data directory's keys if none are configured. Call it once the records are loaded. Blocking.
  func start() throws(CommandFailure) {
    if configuration.secretKeys.isEmpty {
      do { use(try configuration.loadSecretKeys()) } catch { throw .usage("cannot load secrets.keys: \(error)") }
    }
    warnIfUnreadable()
  }

  /// Reads the keys again, and returns whether there was anything to read.
  func reload() async -> Bool {
    do {
      let loaded = try await loop.blocking { try configuration.loadSecretKeys() }
      guard !loaded.keys.isEmpty else { return false }
      use(loaded)
      logger.info("reloaded secrets.keys", metadata: ["keys": "\(loaded.keys.count)"])
      warnIfUnreadable()
    } catch {
      logger.error("cannot reload secrets.keys; the previous keys stay in use", metadata: ["reason": "\(error)"])
    }
    return true
  }

  private func use(_ loaded: (keys: [[UInt8]], warnings: [String])) {
    vault.use(loaded.keys)
    for warning in loaded.warnings { logger.warning("\(warning)") }
  }

  private func warnIfUnreadable() {
    let count = vault.unreadableCount
    guard count > 0 else { return }
    logger.warning(
      "jobs will fail, because this node lacks the key of their secrets; add it to secrets.keys",
      metadata: ["secrets": "\(count)"])
  }
}
