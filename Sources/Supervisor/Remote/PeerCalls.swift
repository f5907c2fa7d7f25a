import Cluster
import Distributed

extension NodeSupervisor {
  /// The identifiers and the dispatch of all peer calls, for `ClusterSystem`.
  public static let frequentFunctions = FrequentFunctions(calls: PeerCalls.all)
}

/// The calls of the peer protocol: each function's Swift name, its identifier on the wire, and how to invoke it.
///
/// An identifier and the encoding of its arguments and result never change. Those of protocol 5 look like mangled Swift
/// names but are opaque, so functions and types may be renamed or moved. Give a new call a short one, such as `job.find`.
enum PeerCalls {
  static let all: [PeerCall] = [
    command("register(_:queue:)", "$s10Supervisor04NodeA0C8register_5queueyAA10RunnerNameV_AA05QueueF0VtYaKFTE") {
      try await $0.register($1.value(), queue: $1.value())
    },
    command("remove(_:)", "$s10Supervisor04NodeA0C6removeyyAA10RunnerNameVYaKFTE") { try await $0.remove($1.value()) },
    command("startRunner(_:)", "$s10Supervisor04NodeA0C11startRunneryyAA0D4NameVYaKFTE") {
      try await $0.startRunner($1.value())
    },
    command("stopRunner(_:force:)", "$s10Supervisor04NodeA0C10stopRunner_5forceyAA0D4NameV_SbtYaKFTE") {
      try await $0.stopRunner($1.value(), force: $1.value())
    },
    query("export(_:)", "store.export") { try await $0.export($1.value()) },
    query("status(_:)", "$s10Supervisor04NodeA0C6statusyAA12RunnerStatusVAA0D4NameVYaKFTE") {
      try await $0.status($1.value())
    },
    query("settings(of:)", "$s10Supervisor04NodeA0C8settings2ofSSAA10RunnerNameV_tYaKFTE") {
      try await $0.settings(of: $1.value())
    },
    query("statuses()", "$s10Supervisor04NodeA0C8statusesSayAA12RunnerStatusVGyYaKFTE") { node, _ in
      try await node.statuses()
    },
    query("history()", "$s10Supervisor04NodeA0C7historySayAA9JobMinuteVGyYaKFTE") { node, _ in try await node.history()
    },
    query("webhooks()", "$s10Supervisor04NodeA0C8webhooksSayAA13WebhookStatusVGyYaKFTE") { node, _ in
      try await node.webhooks()
    },
    query("endedJobs(of:)", "$s10Supervisor04NodeA0C9endedJobs2ofSayAA05EndedD0VGSayAA10RunnerNameVG_tYaKFTE") {
      try await $0.endedJobs(of: $1.value())
    },
    query("holdReason(_:)", "$s10Supervisor04NodeA0C10holdReasonySSSgAA10RunnerNameVYaKFTE") {
      try await $0.holdReason($1.value())
    },
    command("takeOver(_:from:)", "$s10Supervisor04NodeA0C8takeOver_4fromySayAA16RegisteredRunnerVG_AA0B4NameVtYaKFTE") {
      try await $0.takeOver($1.value(), from: $1.value())
    },
    command("pin(_:)", "$s10Supervisor04NodeA0C3pinyyAA9QueueNameVYaKFTE") { try await $0.pin($1.value()) },
    command("move(_:to:)", "$s10Supervisor04NodeA0C4move_2toyAA9QueueNameV_AA0bF0VtYaKFTE") {
      try await $0.move($1.value(), to: $1.value())
    },
    command("drainNode(undo:)", "$s10Supervisor04NodeA0C05drainB04undoySb_tYaKFTE") {
      try await $0.drainNode(undo: $1.value())
    },
    command("want(_:)", "$s10Supervisor04NodeA0C4wantyyAA10RunnerNameVYaKFTE") { try await $0.want($1.value()) },
    query("leaseState(_:)", "$s10Supervisor04NodeA0C10leaseStateyAA05LeaseD0OSiYaKFTE") {
      try await $0.leaseState($1.value())
    },
    command("leaseIsOver(_:)", "$s10Supervisor04NodeA0C11leaseIsOveryySiYaKFTE") {
      try await $0.leaseIsOver($1.value())
    },
    command("noteFaults(_:of:)", "$s10Supervisor04NodeA0C10noteFaults_2ofySay7Cluster9PathFaultVG_AA0B4NameVtYaKFTE") {
      try await $0.noteFaults($1.value(), of: $1.value())
    },
    command(
      "receive(_:epoch:from:)", "$s10Supervisor04NodeA0C7receive_5epoch4fromyAA10RunnerNameV_s6UInt64VAA0bG0VtYaKFTE"
    ) { try await $0.receive($1.value(), epoch: $1.value(), from: $1.value()) },
    query("release(_:)", "$s10Supervisor04NodeA0C7releaseyAA7ReleaseVAA0D7RequestVYaKFTE") {
      try await $0.release($1.value())
    },
    query("releaseWithLeases(_:)", "transfer.release") { try await $0.releaseWithLeases($1.value()) },
    query("isStopping()", "node.stopping") { node, _ in try await node.isStopping() },
    query("claim(_:)", "$s10Supervisor04NodeA0C5claimySaySbGSayAA10TransferIDVGYaKFTE") {
      try await $0.claim($1.value())
    },
    command("confirm(_:)", "$s10Supervisor04NodeA0C7confirmyySayAA10TransferIDVGYaKFTE") {
      try await $0.confirm($1.value())
    },
    query("inquire(_:)", "names.inquire") { try await $0.inquire($1.value()) },
    command("settle(_:)", "names.settle") { try await $0.settle($1.value()) },
    query("accept(_:_:)", "jobs.accept") { try await $0.accept($1.value(), $1.value()) },
    query("hasStarted(_:)", "$s10Supervisor04NodeA0C10hasStartedySbAA3JobCYaKFTE") {
      try await $0.hasStarted($1.value())
    },
    query("fetch(_:)", "$s10Supervisor04NodeA0C5fetchySayAA9LeasedJobVGAA11WorkRequestVYaKFTE") {
      try await $0.fetch($1.value())
    },
    query("renew(_:)", "$s10Supervisor04NodeA0C5renewyAA12RenewalStateOAA9WorkLeaseVYaKFTE") {
      try await $0.renew($1.value())
    },
    query("keep(_:of:)", "$s10Supervisor04NodeA0C4keep_2ofSbAA11OutputPieceV_AA9WorkLeaseVtYaKFTE") {
      try await $0.keep($1.value(), of: $1.value())
    },
    command("finish(_:_:)", "$s10Supervisor04NodeA0C6finishyyAA9WorkLeaseV_AA0D7OutcomeVtYaKFTE") {
      try await $0.finish($1.value(), $1.value())
    },
    command("giveBack(_:)", "$s10Supervisor04NodeA0C8giveBackyyAA9WorkLeaseVYaKFTE") {
      try await $0.giveBack($1.value())
    },
    query("submit(_:starts:)", "$s10Supervisor04NodeA0C6submit_6startsSayAA0A5ErrorOSgGSayAA3JobCG_SbtYaKFTE") {
      try await $0.submit($1.value(), starts: $1.value())
    },
    query("start(_:)", "$s10Supervisor04NodeA0C5startySayAA0A5ErrorOSgGSayAA3JobCGYaKFTE") {
      try await $0.start($1.value())
    },
    command("create(_:)", "$s10Supervisor04NodeA0C6createyyAA3JobCYaKFTE") { try await $0.create($1.value()) },
    query("run(_:)", "$s10Supervisor04NodeA0C3runyAA9JobResultOAA0D0CYaKFTE") { try await $0.run($1.value()) },
    command("start(_:of:)", "$s10Supervisor04NodeA0C5start_2ofyAA5JobIDV_AA0E5ScopeVtYaKFTE") {
      try await $0.start($1.value(), of: $1.value())
    },
    command("startNow(_:of:)", "$s10Supervisor04NodeA0C8startNow_2ofyAA5JobIDV_AA0F5ScopeVtYaKFTE") {
      try await $0.startNow($1.value(), of: $1.value())
    },
    command("stop(_:of:)", "$s10Supervisor04NodeA0C4stop_2ofyAA5JobIDV_AA0E5ScopeVtYaKFTE") {
      try await $0.stop($1.value(), of: $1.value())
    },
    command("delete(_:of:)", "$s10Supervisor04NodeA0C6delete_2ofyAA5JobIDV_AA0E5ScopeVtYaKFTE") {
      try await $0.delete($1.value(), of: $1.value())
    },
    command("retry(_:of:)", "$s10Supervisor04NodeA0C5retry_2ofyAA5JobIDV_AA0E5ScopeVtYaKFTE") {
      try await $0.retry($1.value(), of: $1.value())
    },
    query("details(_:of:)", "$s10Supervisor04NodeA0C7details_2ofAA10JobDetailsVAA0E2IDV_AA0E5ScopeVtYaKFTE") {
      try await $0.details($1.value(), of: $1.value())
    },
    query("dependents(_:_:)", "$s10Supervisor04NodeA0C10dependentsySayAA12JobDependentVGAA0D2IDV_SitYaKFTE") {
      try await $0.dependents($1.value(), $1.value())
    },
    query("log(_:)", "$s10Supervisor04NodeA0C3logyAA7LogPageVAA0D7RequestVYaKFTE") { try await $0.log($1.value()) },
    query("summary(_:)", "$s10Supervisor04NodeA0C7summaryyAA10JobSummaryVAA0D2IDVYaKFTE") {
      try await $0.summary($1.value())
    },
    query("summaries(_:)", "$s10Supervisor04NodeA0C9summariesySayAA10JobSummaryVSgGSayAA0D2IDVGYaKFTE") {
      try await $0.summaries($1.value())
    },
    query("leftovers(of:after:)", "queues.leftovers") { try await $0.leftovers(of: $1.value(), after: $1.value()) },
    query("has(_:)", "$s10Supervisor04NodeA0C3hasySbAA5JobIDVYaKFTE") { try await $0.has($1.value()) },
    query("result(_:of:)", "$s10Supervisor04NodeA0C6result_2ofAA9JobResultOAA0E2IDV_AA0E5ScopeVtYaKFTE") {
      try await $0.result($1.value(), of: $1.value())
    },
    query("query(_:)", "$s10Supervisor04NodeA0C5queryyAA7JobPageVAA0D5QueryVYaKFTE") { try await $0.query($1.value()) },
    query(
      "output(_:of:_:)", "$s10Supervisor04NodeA0C6output_2of_AA10OutputPartVAA5JobIDV_AA0G5ScopeVAA0E7RequestVtYaKFTE"
    ) { try await $0.output($1.value(), of: $1.value(), $1.value()) },
    query("storeView(_:)", "store.view") { try await $0.storeView($1.value()) },
    query("holdings()", "node.holdings") { node, _ in try await node.holdings() },
    query("decommission()", "node.decommission") { node, _ in try await node.decommission() },
    query("outputPage(of:from:)", "output.page") { try await $0.outputPage(of: $1.value(), from: $1.value()) },
    command("adoptOutput(_:of:)", "output.adopt") { try await $0.adoptOutput($1.value(), of: $1.value()) },
    query("adoptJobs(_:ages:)", "jobs.adopt") { try await $0.adoptJobs($1.value(), ages: $1.value()) },
    query("adoptWebhooks(_:)", "webhooks.adopt") { try await $0.adoptWebhooks($1.value()) },
    query("awaitWork(_:known:)", "work.await") { try await $0.awaitWork($1.value(), known: $1.value()) },
    query("awaitOffers(_:capacity:known:)", "work.offers") {
      try await $0.awaitOffers($1.value(), capacity: $1.value(), known: $1.value())
    },
    query("takeSizedWork(_:size:)", "work.takeSized") { try await $0.takeSizedWork($1.value(), size: $1.value()) },
    query("takeWork(_:)", "work.take") { try await $0.takeWork($1.value()) },
    query("reportMaskedWork(_:_:_:next:)", "work.reportMasked") {
      try await $0.reportMaskedWork($1.value(), $1.value(), $1.value(), next: $1.value())
    },
    query("reportWork(_:_:next:)", "work.report") { try await $0.reportWork($1.value(), $1.value(), next: $1.value()) },
    command("reportUnstarted(_:_:_:)", "work.unstarted") {
      try await $0.reportUnstarted($1.value(), $1.value(), $1.value())
    },
    command("reportAdvised(_:_:_:_:)", "work.reportAdvised") {
      try await $0.reportAdvised($1.value(), $1.value(), $1.value(), $1.value())
    },
    command("checkHealth()", "node.checkHealth") { node, _ in try await node.checkHealth() },
    query("stopWork(_:)", "work.stop") { try await $0.stopWork($1.value()) },
    command("putChunks(_:for:)", "files.put") { try await $0.putChunks($1.value(), for: $1.value()) },
    query("commitFiles(_:)", "files.commit") { try await $0.commitFiles($1.value()) },
    command("attachFiles(_:to:attempt:)", "files.attach") {
      try await $0.attachFiles($1.value(), to: $1.value(), attempt: $1.value())
    },
    query("fileSet(_:)", "files.list") { try await $0.fileSet($1.value()) },
    query("gatherFiles(_:of:)", "files.gather") { try await $0.gatherFiles($1.value(), of: $1.value()) },
    query("chunks(_:ofSet:)", "files.get") { try await $0.chunks($1.value(), ofSet: $1.value()) },
    query("fileState(_:of:)", "files.state") { try await $0.fileState($1.value(), of: $1.value()) },
    query("returnValue(_:of:attempt:from:)", "files.result") {
      try await $0.returnValue($1.value(), of: $1.value(), attempt: $1.value(), from: $1.value())
    },
    query("serviceCopies(of:measuresMemory:)", "services.copies") {
      try await $0.serviceCopies(of: $1.value(), measuresMemory: $1.value())
    },
    query("occupiesService(_:)", "services.occupied") { try await $0.occupiesService($1.value()) },
    command("awaitServiceStops(of:)", "services.awaitStops") { try await $0.awaitServiceStops(of: $1.value()) },
    query("serviceLog(of:id:replica:after:tail:)", "services.log") {
      try await $0.serviceLog(
        of: $1.value(), id: $1.value(), replica: $1.value(Int?.self), after: $1.value(Int?.self), tail: $1.value())
    },
    query("currentRun()", "node.run") { node, _ in try await node.currentRun() },
    query("configuredRunners()", "runners.configured") { node, _ in try await node.configuredRunners() },
    query("jobIsolation()", "node.isolation") { node, _ in try await node.jobIsolation() },
    query("openProblems()", "node.problems") { node, _ in try await node.openProblems() },
    query("slotUsage()", "node.slots") { node, _ in try await node.slotUsage() },
    query("activity()", "node.activity") { node, _ in try await node.activity() },
    query("executionSites(of:)", "jobs.sites") { try await $0.executionSites(of: $1.value()) },
    query("countJobs(_:)", "jobs.count") { try await $0.countJobs($1.value()) },
    query("diskSpace()", "node.space") { node, _ in try await node.diskSpace() },
    query("neededJobs(among:)", "jobs.needed") { try await $0.neededJobs(among: $1.value()) },
    query("rehearse(_:storing:without:)", "jobs.rehearse") {
      try await $0.rehearse($1.value(), storing: $1.value(), without: $1.value())
    },
    command("change(closingJob:_:)", "runs.change") { try await $0.change(closingJob: $1.value(), $1.value()) },
    query("oldestWait(of:)", "queues.oldest") { try await $0.oldestWait(of: $1.value()) },
    query("scheduledJobs(of:limit:)", "schedules.jobs") {
      try await $0.scheduledJobs(of: $1.value(), limit: $1.value())
    },
    query("workers(of:)", "workers.list") { try await $0.workers(of: $1.value()) },
  ]

  /// A call that returns a value.
  private static func query(
    _ name: String, _ identifier: String,
    _ invoke: @escaping @Sendable (NodeSupervisor, inout WireReader) async throws -> any WireValue
  ) -> PeerCall {
    PeerCall(name: name, identifier: identifier) { actor, arguments in
      guard let node = actor as? NodeSupervisor else {
        throw MalformedWire("a call target that is not a NodeSupervisor")
      }
      return try await invoke(node, &arguments)
    }
  }

  /// A call that returns nothing.
  private static func command(
    _ name: String, _ identifier: String,
    _ invoke: @escaping @Sendable (NodeSupervisor, inout WireReader) async throws -> Void
  ) -> PeerCall {
    query(name, identifier) { node, arguments in
      try await invoke(node, &arguments)
      return NoResult()
    }
  }

  private struct NoResult: WireValue {
    init() {}
    init(from reader: inout WireReader) throws(MalformedWire) {}
    func encode(into writer: inout WireWriter) {}
  }
}
