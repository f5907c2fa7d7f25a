import Cluster
import Gossip
import Supervisor

extension ClusterNode {
  /// Reports that this node finds no peer, or that another member advertises its address.
  func addressProblems() async -> [Problem] {
    if let reason = await joinFailure {
      return [
        Problem(
          .nodeAlone, subject: name.rawValue, cause: "it reaches none of its seeds and former peers: \(reason)",
          remedy: "start them; if their addresses have changed, correct cluster.seeds and any cluster.advertise, and "
            + "restart this node")
      ]
    }
    let present = await members.filter(\.isPresent)
    guard let address = present.first(where: { $0.name == name })?.profile.address,
      let other = present.first(where: { $0.name != name && $0.state == .alive && $0.profile.address == address })
    else { return [] }
    return [
      Problem(
        .addressShared, subject: name.rawValue, cause: "\(other.name) also advertises \(address)",
        remedy: "set cluster.advertise on each to the address at which its peers reach it")
    ]
  }
}
