import ExactText
import Gossip
import JobModel
import Synchronization

/// A thread-safe cache of the cluster's services, fed by replicated records.
package final class ServiceDirectory: Sendable {
  private struct State {
    var services: [ServiceName: Service] = [:]
    var settled: [ServiceName: Int] = [:]
    /// The service of each log name whose deletion this process has seen.
    var obsoleteLogs: [String: ServiceName] = [:]
    var observers: [@Sendable (ServiceName) -> Void] = []
  }
  private let state = Mutex(State())

  package init() {}

  package subscript(name: ServiceName) -> Service? { state.withLock { $0.services[name] } }

  /// Sorted by name.
  package var all: [Service] { state.withLock { Array($0.services.values) }.sorted { $0.name < $1.name } }

  package func services(of runner: RunnerName) -> [Service] { all.filter { $0.runner == runner } }

  /// Whether the current revision has replaced all copies, or had none to replace.
  package func isSettled(_ service: Service) -> Bool {
    service.previous == nil || state.withLock { $0.settled[service.name] } == service.current.id
  }

  /// Returns, once, the log names of deleted services, except of those whose copies may still write.
  package func takeObsoleteLogs(except active: Set<ServiceName>) -> [String] {
    state.withLock { state in
      let names = state.obsoleteLogs.filter { !active.contains($0.value) }.map(\.key)
      for name in names { state.obsoleteLogs[name] = nil }
      return names
    }
  }

  /// Ignores records of other kinds.
  package func learn(_ record: Record) {
    guard record.kind == .service || record.kind == .settledRevision else { return }
    let name = ServiceName(trusted: record.name.rawValue)
    let observers = state.withLock { state in
      if record.kind == .service {
        let new = Service(record)
        if let old = state.services[name], record.isRemoved || new != nil { state.obsoleteLogs[old.logName] = name }
        if let new { state.obsoleteLogs[new.logName] = nil }
        state.services[name] = new
      } else {
        state.settled[name] = record.text.flatMap { Int($0) }
      }
      return state.observers
    }
    for observer in observers { observer(name) }
  }

  /// - Parameter observer: called when a service is changed, settled or deleted.
  package func observe(_ observer: @escaping @Sendable (ServiceName) -> Void) {
    state.withLock { $0.observers.append(observer) }
  }
}
