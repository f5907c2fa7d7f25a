// The records of definitions and releases, and what a node derives from them. Each returns whether it decoded.

import Gossip
import JSONRPC

@testable import Catalog
@testable import JobModel
@testable import Webhooks

private func record(_ kind: RecordKind, _ body: [UInt8]) -> Record {
  Record(kind: kind, name: "a", version: 1, author: MemberName("n1"), body: body)
}

func readService(_ bytes: [UInt8]) -> Bool {
  guard let service = Service(record(.service, bytes)) else { return false }
  let reread = Service(record(.service, service.body))
  precondition(reread?.definition == service.definition && reread?.logName == service.logName, "\(service)")
  return true
}

func readDeployment(_ bytes: [UInt8]) -> Bool {
  guard let deployment = Deployment(record(.deployment, bytes)) else { return false }
  precondition(Deployment(record(.deployment, deployment.body)) == deployment, "\(deployment)")
  _ = deployment.nextNumber
  return true
}

func readPlan(_ bytes: [UInt8]) -> Bool {
  guard let plan = DeploymentPlan(record(.plan, bytes)) else { return false }
  precondition(DeploymentPlan(record(.plan, plan.body))?.progress.step == plan.progress.step, "\(plan)")
  _ = plan.begun.map(\.service)
  return true
}

/// What nodes note beside a service or a schedule.
func readNote(_ bytes: [UInt8]) -> Bool {
  let (site, run) = (try? ServiceSite(wireBytes: bytes), try? LeftoverRun(wireBytes: bytes))
  let placement = PlacementOverride(body: bytes)
  if let site { precondition((try? ServiceSite(wireBytes: site.wireBytes)) == site, "\(site)") }
  if let run {
    precondition((try? LeftoverRun(wireBytes: run.wireBytes))?.leftovers.note == run.leftovers.note, "\(run)")
  }
  if let placement { precondition(PlacementOverride(body: placement.body) == placement, "\(placement)") }
  let (backfill, progress) = (try? Backfill(wireBytes: bytes), try? BackfillProgress(wireBytes: bytes))
  if let backfill {
    _ = (BackfillStatus(backfill, nil).state, backfill.terms.dates)
    precondition((try? Backfill(wireBytes: backfill.wireBytes)) == backfill, "\(backfill)")
  }
  if let progress { precondition((try? BackfillProgress(wireBytes: progress.wireBytes)) == progress, "\(progress)") }
  return site != nil || run != nil || placement != nil || backfill != nil || progress != nil
}

func readTemplate(_ bytes: [UInt8]) -> Bool {
  guard let template = Template(record(.template, bytes)) else { return false }
  precondition(Template(record(.template, template.body))?.outline == template.outline, "\(template)")
  _ = try? template.run(
    JobID(trusted: "run"), variables: template.variables(for: Params(JSONObject())), caller: "c", trace: nil,
    options: RunOptions())
  return true
}

func readWebhook(_ bytes: [UInt8]) -> Bool {
  let keys = [[UInt8](repeating: 7, count: 32)]
  guard let stored = StoredWebhook(record(.webhook, bytes), keys: keys) else { return false }
  let reread = stored.body(keys: keys).flatMap { StoredWebhook(record(.webhook, $0), keys: keys) }
  precondition(reread?.definition == stored.definition, "\(stored)")
  _ = Webhook(stored, revision: 1).testMessage(from: NodeName(trusted: "n1"), at: Timestamp(milliseconds: 0))
  _ = try? WebhookURL(stored.server)
  return true
}
