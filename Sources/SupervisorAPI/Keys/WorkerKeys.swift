import Supervisor
import Synchronization

/// The keys of the worker services that run on this node. They are neither stored nor replicated.
package final class WorkerKeys: Sendable {
  private static let prefix = "hero-service-"

  /// By the key's hash, so that the timing of a lookup reveals nothing.
  private let holders = Mutex<[[UInt8]: (service: String, runners: [RunnerName], activity: WorkerActivity)]>([:])

  package func issue(service: String, runners: [RunnerName], activity: WorkerActivity) -> String {
    let key = Self.prefix + Authenticator.makeSecret()
    admit(key, service: service, runners: runners, activity: activity)
    return key
  }

  package func admit(_ key: String, service: String, runners: [RunnerName], activity: WorkerActivity) {
    holders.withLock { $0[CreatedKey.hash(of: key)] = (service, runners, activity) }
  }

  package func revoke(_ key: String) {
    holders.withLock { $0[CreatedKey.hash(of: key)] = nil }
  }

  static func isKey(_ secret: String) -> Bool { secret.utf8.starts(with: prefix.utf8) }

  func state(of key: String) -> Authenticator.KeyState {
    guard let holder = holders.withLock({ $0[CreatedKey.hash(of: key)] }) else { return .unknown }
    return .valid(
      [.user], Grant(runners: Set(holder.runners), worker: holder.activity), label: .service(holder.service))
  }
}
