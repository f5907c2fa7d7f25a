import ArgumentParser
import JSONRPC
import Terminal

/// `hero-supervisor cluster …`: inspects and manages the cluster through any of its nodes.
struct ClusterCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "cluster", abstract: "Set up, inspect and drain nodes; create keys and certificates.",
    discussion: """
      EXAMPLES
        hero-supervisor cluster init
        hero-supervisor cluster join TOKEN
        hero-supervisor cluster members
        hero-supervisor cluster status
        hero-supervisor cluster top
        hero-supervisor cluster restart --all
        hero-supervisor cluster drain node-2 --wait
        hero-supervisor cluster decommission node-3
        hero-supervisor cluster rebalance
        hero-supervisor cluster forget node-9
        hero-supervisor cluster keygen --file gossip.keys
        hero-supervisor cluster certs init --out authority
      """,
    subcommands: [
      ClusterInit.self, ClusterJoin.self, ClusterToken.self, ClusterRecoveryFile.self,
      ClusterMembers.self, ClusterStatusCommand.self, ClusterTop.self, ClusterDrain.self, ClusterDecommission.self,
      ClusterForget.self, ClusterRebalance.self, ClusterRestart.self,
      ClusterKeygen.self, ClusterCerts.self,
    ])
}

struct ClusterMembers: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "members", abstract: "List the members of the cluster, as one node sees them.",
    discussion: """
      STATE is alive, suspect, failed or left; "alive,draining" is a node that
      accepts no runners. SINCE is when that state began. "no link from n3" means
      that the node and n3 cannot call each other; "no UDP" means that its datagrams
      do not arrive. A narrow terminal shows fewer columns.

      EXAMPLES
        hero-supervisor cluster members
        hero-supervisor cluster members --endpoint 10.0.0.2:8082
        hero-supervisor cluster members --watch
        hero-supervisor cluster members --json | jq -r '.[] | .name, .state'
      """)

  @OptionGroup var client: ClientOptions
  @OptionGroup var lists: ListOptions
  @OptionGroup var redraw: WatchFlag

  func validate() throws { try redraw.check(isForScripts: lists.isJSON(client) || lists.isNamesOnly) }

  func run() async throws {
    let node = try NodeConnection.open(client)
    if redraw.watch {
      return try await Watch(node: node).run { (_) throws(CommandFailure) in
        table(try await node.silent.call("cluster.members", .array([])))
      }
    }
    let result = try await node.call("cluster.members", .array([]))
    if lists.print(result, client) { return }
    StandardStreams.out(table: table(result))
  }

  private func table(_ result: JSON) -> String {
    let keys = ["name", "state", "address", "api", "zone", "version", "runners", "since"]
    let rows = result.elements.map { member in
      keys.map { key in
        let cell = member[key]?.cell ?? ""
        // Draining is irrelevant for a member that has failed or left.
        if key == "state", cell == "alive" || cell == "suspect" {
          let state = member["draining"] == .bool(true) ? "\(cell),draining" : cell
          return ([state] + (member["problems"]?.elements.map(\.cell) ?? [])).joined(separator: ", ")
        }
        return cell.isEmpty ? "-" : cell
      }
    }
    let table = Table(keys.map { $0.uppercased() }, rightAligned: ["RUNNERS"], rows: rows)
    return lists.isWide ? table.rendered : table.rendered(dropping: ["VERSION", "ZONE", "SINCE", "API"])
  }
}
