import Cluster
import ExactText
import Gossip

/// The progress of rolling changes. It is kept apart from the definitions, so that no node overwrites a user's change.
struct RolloutRecords: Sendable {
  let keeper: RecordKeeper
  let directory: ServiceDirectory

  /// The revision that a new copy starts with.
  func provenRevision(of service: Service) -> ServiceRevision {
    directory.isSettled(service) ? service.current : service.previous ?? service.current
  }

  func rollout(of service: Service) async -> Rollout {
    guard !directory.isSettled(service) else { return Rollout(target: service.current.id) }
    let record = await keeper.record(.haltedRollout, service.name.rawValue)
    let halt = record.flatMap { try? RolloutHalt(wireBytes: $0.body) }
    return Rollout(
      target: service.current.id, previous: service.previous?.id,
      halt: halt?.revisionID == service.current.id ? halt : nil)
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
