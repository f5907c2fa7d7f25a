import EventLoop
import JSONRPC
import Supervisor
import SupervisorAPI

// Single requests that are not retried: those for peers, and tests.

extension Webhooks: WebhookCarrier {
  package func carry(_ request: WebhookRequest) async -> WebhookResponse? {
    guard let hook = await current(request.webhook), hook.obstacle == nil, !hook.isHeld(), hook.kind == request.kind,
      Set(hook.mail?.recipients ?? []).isSuperset(of: request.recipients)
    else { return nil }
    return await hook.send(request, on: loop)
  }

  package func sendTest(to webhook: String) async -> WebhookResponse? {
    guard let hook = await current(webhook), let node = relay?.node else { return nil }
    if hook.isHeld() { return WebhookResponse(error: RestoreHold.notice) }
    return await hook.send(hook.request(for: hook.testMessage(from: node, at: .now)), on: loop)
  }
}

extension Webhooks: WebhookTester {
  package func test(_ name: String) async throws(JSONRPCError) -> [WebhookTrial] {
    guard let hook = await current(name), let relay else { throw .notFound("webhook", name) }
    let nodes = [relay.node] + relay.carriers
    let others = relay.members.filter { !nodes.contains($0) }
    // Chat services accept about one message a second.
    let spacing = Duration.milliseconds(hook.isForPeople ? 1200 : 50)
    let trials = await Array(nodes.indices).concurrentMap(on: loop) { [loop] index -> WebhookTrial in
      let node = nodes[index]
      do {
        if index > 0 { try await loop.sleep(for: spacing * index) }
        guard let response = try await relay.test(name, from: node) else {
          return WebhookTrial(node, skipped: "it lacks the webhook")
        }
        return WebhookTrial(node, problem: DeliveryFailure(response, isMail: hook.mail != nil)?.reason)
      } catch {
        return WebhookTrial(node, skipped: "\(error)")
      }
    }
    return trials + others.map { WebhookTrial($0, skipped: "it is down") }
  }
}
