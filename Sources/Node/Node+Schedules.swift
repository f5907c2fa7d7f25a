import Cluster
import ExactText
import Gossip
import Supervisor

extension Node {
  /// Publishes the configured schedules as records at startup, preserving whether each is paused.
  func publishSchedules() async {
    for schedule in configuration.schedules {
      let subject = Record.Subject(kind: Schedule.kind, name: ExactText(schedule.name.rawValue))
      do throws(RecordsUnwritable) {
        _ = try await records?.change(subject) { (known, _) throws(Never) in
          let present = known?.isRemoved == false ? known.flatMap { Schedule(name: schedule.name, body: $0.body) } : nil
          let body = schedule.following(present).body
          return present != nil && known?.body == body ? nil : .state(body: body)
        }
      } catch {
        logger.error(
          "cannot write down a schedule of the configuration",
          metadata: ["schedule": "\(schedule.name)", "reason": "\(error.reason)"])
      }
    }
  }
}
