import Cluster
import EventLoop
import ExactText
import Gossip
import JobModel
import Synchronization

/// A thread-safe cache of the cluster's services, fed by replicated records.
package final class ServiceDirectory: Sendable {
  private struct State {
    var services: [ServiceName: Service] = [:]
    /// Those whose latest record cannot be read. They keep the last definition that this process has read.
    var unreadable: Set<ServiceName> = []
    /// The service of each log name whose deletion this process has seen.
    var obsoleteLogs: [String: ServiceName] = [:]
    var observers: [@Sendable (ServiceName) -> Void] = []
  }
  private let state = Mutex(State())
  private let settled = RecordCache<Int>(.settledRevision) { $0.text.flatMap { Int($0) } }
  private let sites = RecordCache<ServiceSite>(.serviceSite) { try? ServiceSite(wireBytes: $0.body) }
  private let overrides = RecordCache<PlacementOverride>(.placementOverride) { PlacementOverride(body: $0.body) }

  package init() {}

  package subscript(name: ServiceName) -> Service? { state.withLock { $0.services[name] } }

  /// Sorted by name.
  package var all: [Service] { state.withLock { Array($0.services.values) }.sorted { $0.name < $1.name } }

  /// The runners that have a service whose stop is pending.
  package var stoppingRunners: Set<RunnerName> {
    state.withLock { Set($0.services.values.lazy.filter { $0.runnerStop == .pending }.map(\.runner)) }
  }

  package func services(of runner: RunnerName) -> [Service] { all.filter { $0.runner == runner } }

  /// Whether the current revision has replaced all copies, or had none to replace.
  package func isSettled(_ service: Service) -> Bool {
    service.previous == nil || settled[service.name.rawValue] == service.current.id
  }

  /// For how long one copy of the current revision must work; 0 once one has, or if it has no trial.
  package func trialSeconds(of service: Service) -> Double {
    let isOpen = service.current.hasTrial && settled[service.name.rawValue] != service.current.id
    return isOpen && service.healthyAfterSeconds == 0 ? Self.trialSeconds : 0
  }

  private static let trialSeconds = Double(TestDelays.trial(10))

  package func site(of service: Service) -> ServiceSite {
    if let site = sites[service.name.rawValue], site.serviceID == service.id { return site }
    return ServiceSite(serviceID: service.id)
  }

  /// The only node on which a service may run: that of its pin, or that of the files with which it stays.
  package func home(of service: Service) -> NodeName? {
    service.staysWithFiles ? site(of: service).node : service.pin.node
  }

  package func override(of service: Service) -> PlacementOverride? {
    overrides[service.name.rawValue].flatMap { $0.serviceID == service.id ? $0 : nil }
  }

  /// Returns, once, the log names of deleted services, except of those whose copies may still write.
  package func takeObsoleteLogs(except active: Set<ServiceName>) -> [String] {
    state.withLock { state in
      let names = state.obsoleteLogs.filter { !active.contains($0.value) }.map(\.key)
      for name in names { state.obsoleteLogs[name] = nil }
      return names
    }
  }

  var hasUnreadable: Bool { state.withLock { !$0.unreadable.isEmpty } }

  /// Whether a log may belong to a service whose record cannot be read.
  package func isOfUnreadable(logName: String) -> Bool {
    let name = ServiceName(
      trusted: logName.fields(separatedBy: "-", keepingEmpty: true).dropLast().joined(separator: "-"))
    return state.withLock { $0.unreadable.contains(name) }
  }

  /// Ignores records of other kinds.
  package func learn(_ record: Record) {
    guard settled.learn(record) || sites.learn(record) || overrides.learn(record) || record.kind == .service else {
      return
    }
    let name = ServiceName(trusted: record.name.rawValue)
    let observers: [@Sendable (ServiceName) -> Void] = state.withLock { state in
      guard record.kind == .service else { return state.observers }
      let new = Service(record)
      guard record.isRemoved || new != nil else {
        state.unreadable.insert(name)
        return []
      }
      state.unreadable.remove(name)
      if let old = state.services[name] { state.obsoleteLogs[old.logName] = name }
      if let new { state.obsoleteLogs[new.logName] = nil }
      state.services[name] = new
      return state.observers
    }
    for observer in observers { observer(name) }
  }

  /// - Parameter observer: called when a service is changed, settled, placed or deleted.
  package func observe(_ observer: @escaping @Sendable (ServiceName) -> Void) {
    state.withLock { $0.observers.append(observer) }
  }
}
