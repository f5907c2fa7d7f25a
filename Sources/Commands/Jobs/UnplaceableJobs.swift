import JSONRPC
import Supervisor
import Terminal

extension NodeConnection {
  /// Warns about submitted jobs whose own resources or labels no node has. Other jobs cost no call.
  ///
  /// The jobs exist by now, so a failed lookup only ends the check.
  func warnOfUnplaceable(_ jobs: some Sequence<(id: String, fields: JSONObject)>) async {
    // One job stands for all that ask the same, and `job.get` is expensive.
    let maximumLookups = 4
    var seen: [[JSON?]] = []
    for (id, fields) in jobs where fields["resources"] != nil || fields["require"] != nil {
      let needs = [fields["runner"], fields["resources"], fields["require"]]
      if seen.contains(needs) { continue }
      seen.append(needs)
      guard seen.count <= maximumLookups,
        let job = try? await silent.call("job.get", ["job_id": .string(id)], timeout: .seconds(5))
      else { return }
      if let reason = job["waiting"]?.stringValue, MessageText.isUnplaceable(reason) {
        StandardStreams.error(WaitingReason.warning(about: id, reason))
      }
    }
  }
}
