import Cluster
import ExactText
import Gossip

/// The progress of rolling changes and moves. It is kept apart from the definitions, so that no node overwrites a user's
/// change.
struct RolloutRecords: Sendable {
  let keeper: RecordKeeper
  let directory: ServiceDirectory

  /// The revision that a new copy starts with.
  func provenRevision(of service: Service) -> ServiceRevision {
    directory.isSettled(service) ? service.current : service.previous ?? service.current
  }

  func rollout(of service: Service) async -> Rollout {
    var rollout = Rollout(target: service.current.id, healthyAfterSeconds: service.healthyAfterSeconds)
    guard !directory.isSettled(service) else { return rollout }
    let record = await keeper.record(.haltedRollout, service.name.rawValue)
    let halt = record.flatMap { try? RolloutHalt(wireBytes: $0.body) }
    rollout.trialSeconds = directory.trialSeconds(of: service)
    rollout.previous = service.previous?.id
    rollout.halt = halt?.revisionID == service.current.id ? halt : nil
    return rollout
  }

  /// Does nothing if the note has changed since it was `known`, or the service is gone.
  func replaceSite(_ known: ServiceSite, of service: Service, with site: ServiceSite) async {
    let record = await keeper.record(.serviceSite, service.name.rawValue)
    guard site != known, directory[service.name]?.id == service.id, directory.site(of: service) == known else { return }
    let subject = Record.Subject(kind: .serviceSite, name: ExactText(service.name.rawValue))
    await keeper.replace(record?.isRemoved == true ? nil : record, of: subject, with: site.wireBytes)
  }

  func setOverride(_ override: PlacementOverride?, of service: Service) async {
    await write(.placementOverride, of: service, override?.body)
  }

  func setHalt(_ halt: RolloutHalt?, of service: Service) async {
    await write(.haltedRollout, of: service, halt?.wireBytes)
  }

  func settle(_ service: Service) async {
    await write(.settledRevision, of: service, Array(String(service.current.id).utf8))
  }

  private func write(_ kind: RecordKind, of service: Service, _ body: [UInt8]?) async {
    let known = await keeper.record(kind, service.name.rawValue)
    guard directory[service.name]?.current.id == service.current.id else { return }
    let subject = Record.Subject(kind: kind, name: ExactText(service.name.rawValue))
    await keeper.replace(known?.isRemoved == true ? nil : known, of: subject, with: body)
  }
}
