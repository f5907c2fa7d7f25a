import Gossip
import JobModel

/// The two lists in which a node's peers remember its names, for the time that it is unreachable.
enum NameList: Int, CaseIterable, Sendable {
  /// The ids and unique keys of all its jobs.
  case stored
  /// The unique keys of its unfinished jobs. Most keys are free once their job has ended, so this list changes often.
  case active
}

extension ExclusiveName {
  /// Peers store it, so it never changes.
  var stableHash: UInt64 {
    var hash = StableHash()
    switch self {
    case .id(let id): hash.add(id.rawValue.utf8)
    case .key(let runner, let key):
      // 0xFF never occurs in UTF-8.
      hash.add(runner.rawValue.utf8)
      hash.add([0xFF])
      hash.add(key.rawValue.utf8)
    }
    return hash.value
  }
}

extension NameClaim {
  /// The entries of an unreachable node's lists that stand in the claim's way.
  var lookups: [(list: NameList, hash: UInt64)] {
    var lookups = id.map { [(list: NameList.stored, hash: ExclusiveName.id($0).stableHash)] } ?? []
    if let key {
      let outlastsJob = key.key.seconds > 0 || key.key.states.contains(where: \.isFinal)
      lookups.append((outlastsJob ? .stored : .active, key.name.stableHash))
    }
    return lookups
  }
}
