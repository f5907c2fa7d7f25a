import EventLoop
import Logging
import NodeSettings
import PostgresJobStore
import Supervisor
import SupervisorAPI
import Terminal
import Webhooks

/// Connects a node's configured and stored webhooks to its store.
struct WebhookSetup: Sendable {
  let configuration: NodeConfiguration
  let vault: SecretVault
  let loop: EventLoop
  let logger: Logger
  /// Returns the start of the links in messages, which is known only once the API listens.
  let dashboard: @Sendable () async -> String?

  /// Returns a function that lists the current webhooks. A configured one hides a stored one of the same name.
  private func source(_ registry: RunnerRegistry) -> @Sendable () -> [Webhook] {
    let configured = configuration.webhooks.map { hook -> Webhook in
      var options = hook.options
      options.secrets = hook.secrets.map { $0.reveal() }
      return options
    }
    let (names, overrides) = (configured.map(\.name), registry.catalog)
    for (hook, _) in vault.webhooks where names.contains(hook.name) {
      logger.warning("a configured webhook hides the stored one on this node", metadata: ["webhook": "\(hook.name)"])
    }
    return { [schedules = registry.schedules] in
      let stored = vault.webhooks.filter { !names.contains($0.hook.name) }.map {
        Webhook($0.hook, revision: $0.revision)
      }
      let unreadable = vault.unreadableWebhooks.filter { !names.contains($0) }.map { Webhook(unreadable: $0) }
      return (configured + stored + unreadable).map { hook -> Webhook in
        var hook = hook
        hook.isHeld = { overrides.isHeld }
        hook.dashboard = dashboard
        hook.findJob = { [jobs = registry.jobs] in try? await jobs.details($0, of: $1) }
        hook.lastingFailure = { schedules.lastingFailure(of: $0) }
        hook.userAgent += "/\(Program.version)"
        return hook
      }
    }
  }

  /// Starts delivering to the configured and the stored webhooks.
  func start(_ store: NodeStore, _ registry: RunnerRegistry) async throws(CommandFailure) -> Webhooks {
    let source = self.source(registry)
    let hooks = source()
    let webhooks = Webhooks(path: "\(configuration.dataDirectory)/webhooks.json", on: loop, logger: logger)
    await webhooks.use(registry.webhookRelay)
    do throws(JobStoreError) {
      switch store {
      case .sqlite(let embedded): await webhooks.use(embedded)
      case .postgres(let shared, _): try await webhooks.use(shared, for: hooks, node: configuration.nodeName)
      }
    } catch {
      throw .failed("cannot read the webhook checkpoints from the database: \(error)")
    }
    do throws(Webhooks.Unavailable) {
      try await webhooks.start(hooks, store.jobs, node: configuration.nodeName)
    } catch {
      throw .failed("webhooks need libcurl: \(error.reason)", hints: ["install the Debian package libcurl4"])
    }
    await webhooks.follow(vault.webhookChanges, wanted: source)
    await registry.webhookRelay.report {
      await webhooks.catchUp()
      return await webhooks.statuses
    }
    return webhooks
  }
}
