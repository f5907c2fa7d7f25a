import JobModel

/// What one call of `config.apply` does to the releases of its runners.
package struct ReleasePlan: Sendable {
  /// The release of each runner of the request.
  private(set) var wanted: [RunnerName: Release] = [:]
  /// Their records, as they were when the plan was made.
  private(set) var known: [RunnerName: Deployment] = [:]
  /// Includes the runners with an unfinished deployment, whose services may have another release.
  private(set) var changed: Set<RunnerName> = []
  /// Whether a pruned runner loses its release, although it stays.
  var clearsRelease = false

  package var changesAny: Bool { clearsRelease || !changed.isEmpty }

  /// The runners of the request that keep their release.
  package var unchanged: [RunnerName] { Set(wanted.keys).subtracting(changed).sorted() }

  var storesDefaults: Bool { changed.contains { wanted[$0]?.code?.rules.errexit == true } }

  func changes(_ runner: RunnerName) -> Bool { changed.contains(runner) }

  mutating func add(_ release: Release, over deployment: Deployment) {
    let runner = deployment.runner
    (wanted[runner], known[runner]) = (release, deployment)
    if release != deployment.current || deployment.next != nil { changed.insert(runner) }
  }
}
