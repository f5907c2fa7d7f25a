import Cluster
import Gossip
import Logging

// A live owner that no peer can call, for example behind a firewall that drops TCP but passes UDP, is useless to the
// clients of other nodes. With a shared store, peers can take over its runners without contacting it.

extension RunnerRegistry {
  /// How long this node has been isolated; `nil` unless that has reached the limit and peers can take over.
  private var lastingIsolation: Duration? {
    get async {
      guard let cluster, let time = await cluster.isolation, time >= cluster.configuration.isolationLimit,
        ownership.hasCallableHeirs
      else { return nil }
      return time
    }
  }

  /// After lasting isolation, releases this node's runners to reachable members. Running jobs finish here.
  func giveAwayIfIsolated(_ shared: any SharedJobStore) async {
    guard let time = await lastingIsolation else { return }
    let hosted = await Array(local.runners.values)
    guard !hosted.isEmpty else { return }
    let names = hosted.map(\.name).sorted()
    // Stop starting jobs here before another node can start them.
    await local.setOpen(names, false)
    do throws(JobStoreError) { try await shared.release(names) } catch {
      await local.setOpen(names, true)
      return context.logger.warning(
        "no member can call this node, and its runners cannot be given away yet", metadata: ["reason": "\(error)"])
    }
    for runner in hosted {
      // This is a prediction: the actual owner is known only once it claims the runner.
      let heir = ownership.place(runner.settings.queue, besides: node) ?? node
      await local.giveUp(runner.name, to: heir, epoch: runner.epoch)
    }
    context.logger.warning(
      "no member can call this node: others take its runners, and what runs here ends here",
      metadata: [
        "seconds": "\(time.components.seconds)", "runners": "\(names.map(\.rawValue).joined(separator: ", "))",
      ])
  }

  /// Logs that an isolated node keeps its runners: jobs in an embedded store cannot move without a peer link.
  func warnOfIsolation() async {
    guard context.shared == nil, let time = await lastingIsolation, ownership.hasRunners else { return }
    context.logger.warning(
      "no member can call this node, and its runners stay here, since their jobs are in its own store",
      metadata: ["seconds": "\(time.components.seconds)"])
  }

  /// Describes the isolation for operators; `nil` if a member can call this node.
  var isolationRemark: String? {
    get async {
      guard let time = await cluster?.isolation, time >= PathFaults.patience else { return nil }
      let remark = "no member of the cluster can call this node, for \(time.components.seconds) s: no peer link"
      guard await lastingIsolation != nil else { return remark }
      if context.shared != nil { return "\(remark); others have its runners, and it takes none" }
      return ownership.hasRunners ? "\(remark); its runners stay, since their jobs are in its own store" : remark
    }
  }
}
