import Configuration
import Supervisor
import Terminal
import Webhooks

extension Node {
  /// Starts delivering the configured webhooks for finished jobs.
  func startWebhooks(_ store: NodeStore, _ registry: RunnerRegistry) async throws(CommandFailure) {
    guard !configuration.webhooks.isEmpty else { return }
    let hooks = configuration.webhooks.map { hook in
      Webhook(
        name: hook.name, url: hook.url, secrets: hook.secrets.map { $0.reveal() }, filter: hook.filter,
        allowsPrivate: hook.allowsPrivate, authorities: hook.authorities)
    }
    let webhooks = Webhooks(path: "\(configuration.dataDirectory)/webhooks.json", on: loop, logger: logger)
    do throws(Webhooks.Unavailable) {
      try await webhooks.start(hooks, store.jobs, node: configuration.nodeName)
    } catch {
      throw CommandFailure(
        message: "webhooks need libcurl: \(error.reason)", hints: ["install the Debian package libcurl4"],
        status: .failed)
    }
    self.webhooks = webhooks
    await registry.provideWebhooks { await webhooks.statuses }
  }
}
