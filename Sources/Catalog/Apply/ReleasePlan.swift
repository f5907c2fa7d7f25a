import ExactText
import JSONRPC
import JobModel

/// What one call of `config.apply` does to the releases of its runners.
///
/// New code takes several calls. The first begins a deployment, and holds back all that needs the code. Once
/// `runner.deploy` has reached the step `updating`, a call with the deployment's token makes the other changes.
package struct ReleasePlan: Sendable {
  private enum Action: Equatable {
    /// The release needs no preparation, and becomes the current one immediately.
    case set
    case begin(token: String)
    /// The code is not ready yet.
    case wait(token: String)
    case finish(token: String)
  }

  /// The release of each runner of the request.
  private(set) var wanted: [RunnerName: Release] = [:]
  private var actions: [RunnerName: Action] = [:]
  /// Whether a pruned runner loses its release, although it stays.
  var clearsRelease = false

  package var changesAny: Bool { clearsRelease || !actions.isEmpty }
  /// Whether the changes that follow the services must wait.
  var isWaiting: Bool { actions.keys.contains(where: isWaiting(for:)) }

  var storesDefaults: Bool { actions.keys.contains { wanted[$0]?.code?.rules.errexit == true } }

  func changes(_ runner: RunnerName) -> Bool { actions[runner] != nil }

  private func isWaiting(for runner: RunnerName) -> Bool {
    switch actions[runner] {
    case .begin?, .wait?: true
    default: false
    }
  }

  /// Whether a service must wait for its runner's code.
  func holdsBack(_ value: any Definition) -> Bool {
    (value as? Service).map { isWaiting(for: $0.runner) && $0.current.program.directory == nil } ?? false
  }

  /// - Parameter tokens: `nil` unless the call continues an earlier one.
  mutating func add(_ release: Release, over known: Deployment, tokens: [RunnerName: String]?) throws(JSONRPCError) {
    let runner = known.runner
    wanted[runner] = release
    // This includes the repetition of a last call whose response was lost.
    if release == known.current, known.next == nil { return }
    guard let tokens else {
      let token = String(UInt64.random(in: 1 << 60 ... .max), radix: 16)
      actions[runner] = known.needsSteps(to: release) ? .begin(token: token) : .set
      return
    }
    let next = try known.candidate(tokens[runner] ?? "")
    guard next.release == release else { throw Deployment.replacement(of: runner) }
    actions[runner] = next.step == .updating ? .finish(token: next.token) : .wait(token: next.token)
  }

  /// Writes the runners' records.
  /// - Parameter commits: whether the deployments that are ready end.
  func make(at host: any CatalogHost, commits: Bool) async throws {
    for (runner, action) in actions.sorted(by: { $0.key < $1.key }) {
      let release = wanted[runner] ?? .empty
      _ = try await host.changeDeployment(of: runner) { deployment throws(JSONRPCError) in
        switch action {
        case .set: deployment.set(release, at: .now)
        case .begin(let token): deployment.begin(release, token: token)
        case .finish(let token) where commits: try deployment.commit(token, at: .now)
        case .wait(let token), .finish(let token): _ = try deployment.candidate(token)
        }
      }
    }
  }

  /// The deployments that remain unfinished after the call.
  func unfinished(commits: Bool) -> [JSON] {
    actions.sorted { $0.key < $1.key }.compactMap { runner, action -> JSON? in
      switch action {
      case .set: return .none
      case .finish where commits: return .none
      case .begin(let token), .wait(let token), .finish(let token):
        return [
          "runner": .string(runner.rawValue), "release": .string(wanted[runner]?.id ?? ""), "token": .string(token),
        ]
      }
    }
  }
}
