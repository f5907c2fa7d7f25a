import Gossip
import JobModel
import Synchronization

/// A thread-safe cache of all runners' releases, fed by replicated records.
package final class DeploymentDirectory: Sendable {
  private struct State {
    var deployments: [RunnerName: Deployment] = [:]
    /// The runners whose latest record cannot be read.
    var unreadable: Set<RunnerName> = []
    var observer: (@Sendable () -> Void)?
  }
  private let state = Mutex(State())

  package subscript(runner: RunnerName) -> Deployment? {
    state.withLock { $0.deployments.isEmpty ? nil : $0.deployments[runner] }
  }

  package var all: [Deployment] { state.withLock { Array($0.deployments.values) } }
  package var unreadable: Set<RunnerName> { state.withLock { $0.unreadable } }

  package func current(of runner: RunnerName) -> Release { self[runner]?.current ?? .empty }

  /// Applies a record, and returns its runner. Ignores records of other kinds.
  func learn(_ record: Record) -> RunnerName? {
    guard record.kind == .deployment, let runner = try? RunnerName(record.name.rawValue) else { return nil }
    let deployment = record.isRemoved ? nil : Deployment(record)
    let observer = state.withLock { state in
      state.deployments[runner] = deployment
      if record.isRemoved || deployment != nil {
        state.unreadable.remove(runner)
      } else {
        state.unreadable.insert(runner)
      }
      return state.observer
    }
    observer?()
    return runner
  }

  /// - Parameter observer: called after each change.
  package func observe(_ observer: @escaping @Sendable () -> Void) { state.withLock { $0.observer = observer } }
}

extension [RunnerCode] {
  /// All code that these runners and services use, or could return to.
  package init(of deployments: [Deployment], _ services: [Service]) {
    let ofServices = services.flatMap { [$0.current, $0.previous, $0.earlier].compactMap { $0?.program.release } }
    self = (deployments.flatMap(\.releases) + ofServices).compactMap(\.code)
  }

  package init(namedIn records: [Record]) {
    let live = records.filter { !$0.isRemoved }
    self.init(
      of: live.filter { $0.kind == .deployment }.compactMap { Deployment($0) },
      live.filter { $0.kind == .service }.compactMap { Service($0) })
  }

  package var fileSets: [String] { Set(compactMap(\.files)).sorted() }
}
