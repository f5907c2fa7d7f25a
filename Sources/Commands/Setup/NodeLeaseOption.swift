import ArgumentParser
import Supervisor
import Terminal

/// The flag of the commands that give a cluster its database.
struct NodeLeaseOption: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "Each node's lease on PostgreSQL. Running work survives a database outage of 80% of it, less 5 s; a silent "
        + "host's own work waits for all of it. (default: 2m)", valueName: "time"))
  var nodeLease: String?

  func seconds() throws(CommandFailure) -> Double? {
    guard let nodeLease else { return nil }
    let seconds = try FlagValue.seconds("--node-lease", nodeLease)
    guard PeerLease.allowedSeconds.contains(seconds) else {
      throw FlagValue.invalid(
        "--node-lease", nodeLease, "\(Int(PeerLease.allowedSeconds.lowerBound)) to \(PeerLease.maximumSeconds) seconds")
    }
    return seconds
  }
}
