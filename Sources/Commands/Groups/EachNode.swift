import ExactText
import JSONRPC
import Supervisor
import SupervisorAPI
import Terminal

/// `--each-node`: one job for each node that can execute it, which requires that node's own label.
struct EachNode {
  private let members: [JSON]
  private let slots: [JSON]
  private let isolations: [NodeIsolation]
  private let executor: ExecutorName
  /// What the job and its runner need together.
  private let terms: [NodeTerm]
  private let size: ResourceAmounts

  static func group(_ fields: JobFields, _ client: ClientOptions) async throws(CommandFailure) -> JobGroup {
    let prefix = fields.id ?? "nodes-\([UInt8].random(count: 8).hexadecimal)"
    let run = JobGraph.Run(prefix: prefix, context: fields.flags.context)
    let node = try NodeConnection.open(client)
    var template = try fields.job(id: prefix)
    try await NamedDependencies(fields, on: node).expand(in: &template)
    try await node.completeRunner(of: &template.fields)
    await fields.warn(about: template, on: node)
    let (names, absent) = try await EachNode(.object(template.fields), on: node).select()
    if fields.id != nil, let notice = await template.adoptTimes(of: run.id(of: names[0]), on: node) {
      StandardStreams.error(notice)
    }
    try await fields.upload(into: &template, on: node)
    try IgnoredInput.refuse(unlessAmong: [fields.flags.file, fields.files.stdin, client.secretFile])
    let members = names.map { name -> JobGraph.Member in
      var (job, variables) = (template.fields, template.fields["env_vars"]?.objectValue ?? [:])
      // Commands that take a run's id recognize its jobs by this.
      variables["HERO_STEP"] = .string(name)
      job["env_vars"] = .object(variables)
      (job["id"], job["array_size"]) = (.string(run.id(of: name)), .int(Int64(names.count)))
      job["require"] = JSON(strings: (job["require"]?.strings ?? []) + ["node=\(name)"])
      return JobGraph.Member(expanded: job, step: nil, in: run)
    }
    var group = JobGroup(node: node, run: run, mayExist: fields.id != nil, source: .array, members: members)
    group.isByNode = true
    group.shortfall = Shortfall(
      absent,
      hint: "the other nodes got the job; `hero-supervisor cluster forget NODE` drops one that is gone for good",
      isAllowed: fields.timing.allowPartial)
    return group
  }

  private init(_ job: JSON, on node: NodeConnection) async throws(CommandFailure) {
    let name = job["runner"]?.stringValue ?? ""
    let runner = try await node.call("runner.get", ["name": .string(name)])
    guard runner[cell: "workers"] == "cluster" else {
      throw .usage(
        "--each-node cannot be used on runner \(name), whose workers are \(quoted(runner[cell: "workers"]))",
        hints: ["`hero-supervisor runner set \(shellWord(name)) --workers cluster` allows it"])
    }
    members = try await node.call("cluster.members", [:]).elements
    slots = try await node.silent.call("cluster.slots", [:]).elements
    isolations = [NodeIsolation](json: try await node.silent.call("cluster.status", [:])["isolation"])
    executor = ExecutorName(trusted: job["executor"]?.stringValue ?? "")
    // The node reports an invalid term when the jobs are submitted.
    terms = [runner, job].flatMap { $0["require"]?.strings ?? [] }.compactMap { NodeTerm($0) }
    size = try ResourceAmounts(runner["resources"], of: "runner.get").union(
      ResourceAmounts(job["resources"], of: "--resource"))
  }

  /// Returns the nodes that get a job, at least one, and says which others should but cannot. Those that the job is not
  /// meant for are named on standard error.
  private func select() throws(CommandFailure) -> (names: [String], absent: [String]) {
    var (names, absent): ([String], [String]) = ([], [])
    for member in members {
      let name = member[cell: "name"]
      if let reason = mismatch(of: member) {
        StandardStreams.error("skipping node \(name): \(reason)\n")
      } else if let reason = absence(of: member) {
        absent.append("node \(name) got no job: \(reason)")
      } else {
        names.append(name)
      }
    }
    if names.isEmpty { throw .failed("--each-node: no node qualifies", hints: absent) }
    return (names, absent)
  }

  private func absence(of member: JSON) -> String? {
    guard ["alive", "suspect"].contains(member[cell: "state"]) else { return "it is down" }
    if member["draining"]?.boolValue == true { return "it is drained" }
    return slots.contains { $0[cell: "node"] == member[cell: "name"] } ? nil : "it does not respond"
  }

  private func mismatch(of member: JSON) -> String? {
    let (name, labels) = (member[cell: "name"], NodeLabels(member["labels"]?.strings ?? []))
    if let term = terms.first(where: { !$0.isMet(by: labels) }) { return "its labels do not match \(term.text)" }
    guard absence(of: member) == nil, let usage = slots.first(where: { $0[cell: "node"] == name }) else { return nil }
    if usage["total"]?.intValue == 0 { return "it executes no jobs (jobs.slots is 0)" }
    let lacking = size.names.filter { size.number(of: $0) > usage["resources"]?[$0]?["total"]?.doubleValue ?? 0 }
    if !lacking.isEmpty { return "it has less than \(size.text(of: lacking))" }
    guard executor != .echo, let known = isolations.first(where: { $0.node.rawValue == name }) else { return nil }
    return known.executors[executor] == nil ? "it has no executor \(quoted(executor.rawValue))" : nil
  }
}
