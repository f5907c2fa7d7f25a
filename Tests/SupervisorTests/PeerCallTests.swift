import EventLoop
import ExactText
import Foundation
import Gossip
import JobFiles
import Synchronization
import TestKit
import Testing

@testable import Cluster
@testable import Deployments
@testable import Execution
@testable import Health
@testable import Hosting
@testable import JobModel
@testable import Jobs
@testable import Maintenance
@testable import Placement
@testable import Registry
@testable import Runners
@testable import Services
@testable import Wire
@testable import Work

/// Holds every peer call and its response against the bytes that the previous release recorded.
///
/// `HERO_RECORD_PEER_CALLS=FILE` writes the fixture for a new release. Never change an existing one.
@Suite(.timeLimit(.minutes(1))) struct PeerCallTests {
  /// A remote node that gives prepared responses and keeps the messages.
  final class Recorder: Sendable {
    let response = Mutex<[UInt8]>([])
    let exchanges = Mutex<[(request: [UInt8], response: [UInt8])]>([])

    func node(on loop: EventLoop) -> Peer {
      let system = ClusterSystem(node: MemberName("a"), loop: loop, errors: SupervisorError.self) {
        [self] (_, request, _) throws(ClusterError) in
        let bytes = response.withLock { $0 }
        exchanges.withLock { $0.append((request, bytes)) }
        return bytes
      }
      return Peer(NodeName(trusted: "b"), in: system, within: nil)
    }

    func returning<Value: WireValue>(_ value: Value, _ call: () async throws -> Value) async throws {
      response.withLock { $0 = [ClusterSystem.Outcome.value.rawValue] + value.wireBytes }
      let decoded = try await call()
      #expect(decoded.wireBytes == value.wireBytes)
      response.withLock { $0 = [ClusterSystem.Outcome.value.rawValue] }
    }
  }

  private static let folder = URL(fileURLWithPath: #filePath).deletingLastPathComponent().path

  @Test func `every call and response has its recorded bytes`() async throws {
    let loop = try EventLoop()
    loop.start()
    let recorder = Recorder()
    try await callEverything(recorder.node(on: loop), recorder)
    await loop.stop()
    let lines = recorder.exchanges.withLock { $0.map { "\($0.request.hexadecimal) \($0.response.hexadecimal)" } }
    if let path = ProcessInfo.processInfo.environment["HERO_RECORD_PEER_CALLS"] {
      try (lines.joined(separator: "\n") + "\n").write(toFile: path, atomically: true, encoding: .utf8)
    }
    let recorded = try String(contentsOfFile: "\(Self.folder)/Fixtures/peer-calls-9.txt", encoding: .utf8)
    #expect(!recorded.isEmpty)
    for line in recorded.split(separator: "\n") { #expect(lines.contains(String(line))) }
  }

  @Test func `a node serves exactly the calls that are held against bytes`() async throws {
    let recorder = Recorder()
    try await withContext { context, _ in
      try await callEverything(recorder.node(on: context.loop), recorder)
      let sent = try recorder.exchanges.withLock { $0 }.map { exchange in
        var reader = WireReader(exchange.request)
        _ = try reader.value(ClusterActorID.self)
        return try reader.value(String.self)
      }
      #expect(await RunnerRegistry(context: context).router.server.identifiers == Set(sent))
    }
  }

  @Test func `a handler gets the arguments of a remote call, and its caller the response or the error`() async throws {
    try await withLoop { loop async throws in
      let (a, b) = (MemberName("a"), MemberName("b"))
      let remote = ClusterSystem(node: b, loop: loop, errors: SupervisorError.self) { _, _, _ in [] }
      let own = ClusterSystem(node: a, loop: loop, errors: SupervisorError.self) { _, request, _ in
        await remote.carryOut(request, from: 0)
      }
      let repeated = Call<(String, Int?), [String]>("test.repeat")
      var table = CallTable()
      table.serve(repeated) { text, count in
        guard let count else { throw SupervisorError.joining }
        return Array(repeating: text, count: count)
      }
      let server = remote.serve(table)
      for system in [own, remote] {
        #expect(try await system.send(repeated, ("x", 2), to: b, within: nil) == ["x", "x"])
        await #expect(throws: SupervisorError.joining) {
          try await system.send(repeated, ("x", nil), to: b, within: nil)
        }
      }
      await #expect(throws: ClusterError.self) {
        try await own.send(Call<Void, Void>("test.unknown"), (), to: b, within: nil)
      }
      withExtendedLifetime(server) {}
    }
  }

  private func callEverything(_ node: Peer, _ peer: Recorder) async throws {
    let (runner, queue, other) = (RunnerName(trusted: "r"), QueueName(trusted: "q"), NodeName(trusted: "n"))
    let (id, scope) = (JobID(trusted: "j"), JobScope(runners: [runner]))
    let options = JobOptions(
      text: "unique=u unique_while=queued priority=5 run_at=6 start_before=7 after=k on_failure=run limit=2,l")
    let job = Job(
      id: id, callerID: "me", contextID: "c", payload: "p", runner: runner, executor: .shell, timeoutSeconds: 2.5,
      environment: ["A": "b"], options: options)
    try await peer.returning(StoreView(identity: "s", hasCaller: true, isJoining: false)) {
      try await node.call(Calls.storeView, 3)
    }
    try await peer.returning(WireBytes([1])) { try await node.call(Calls.export, ExportCall(.suspend, of: 7, 500)) }
    let time = Timestamp(milliseconds: 1)
    let record = JobRecord(
      job: job, status: .queued, attempt: 2, createdAt: time, position: 7, notBefore: Timestamp(milliseconds: 3),
      unmetDependencies: [JobID(trusted: "k")])
    var ended = EndedJobs()
    ended.add(.failed, 6)
    let status = RunnerStatus(
      name: runner, queue: queue, node: other, state: .stopping, epoch: 2, concurrency: 3, queued: 4, running: 5,
      ended: ended, waitingSince: time)
    var minute = JobMinute(1)
    (minute.completed, minute.failed, minute.started) = (2, 3, 4)
    (minute.waitedMilliseconds, minute.ran, minute.ranMilliseconds) = (5, 6, 7)
    let webhook = WebhookStatus(
      name: "w", node: other, server: "s", delivered: 1, failures: 2, givenUp: 3, waiting: 4, problem: "x")

    try await peer.returning(status) { try await node.call(Calls.status, runner) }
    try await node.call(Calls.register, (runner, queue: queue))
    try await node.call(Calls.remove, runner)
    try await node.call(Calls.startRunner, runner)
    try await node.call(Calls.stopRunner, (runner, force: true))
    try await peer.returning("concurrency=2") { try await node.call(Calls.settings, runner) }
    try await peer.returning([status]) { try await node.call(Calls.statuses) }
    try await peer.returning([minute]) { try await node.call(Calls.history) }
    try await callClusterWork(node, peer)
    try await callFiles(node, peer)
    try await callReleases(node, peer)
    try await peer.returning([webhook]) { try await node.call(Calls.webhooks) }
    try await peer.returning([ended]) { try await node.call(Calls.endedJobs, [runner]) }
    try await peer.returning([runner]) { try await node.call(Calls.configuredRunners) }
    try await peer.returning(String?.some("full")) { try await node.call(Calls.holdReason, runner) }

    try await node.call(
      Calls.takeOver, ([RegisteredRunner(name: runner, queue: queue, isStopped: true, epoch: 3)], from: other))
    try await node.call(Calls.pin, queue)
    try await node.call(Calls.move, (queue, to: other))
    try await node.call(Calls.drainNode, true)
    try await node.call(Calls.want, runner)
    try await peer.returning(LeaseState.over) { try await node.call(Calls.leaseState, 8) }
    try await node.call(Calls.leaseIsOver, 8)
    try await node.call(Calls.noteFaults, ([PathFault(peer: MemberName("m"), kind: .noUDPTo, reason: "x")], of: other))

    let holdings = NodeHoldings(runners: 1, running: 2, queued: 3, inDoubt: 4, finished: 5, webhooks: 6)
    try await peer.returning(holdings) { try await node.call(Calls.holdings) }
    try await peer.returning(Optional(holdings)) { try await node.call(Calls.decommission) }
    try await peer.returning([id]) {
      try await node.call(
        Calls.adoptJobs, ([WholeJob(record: record, output: nil, history: "h", pieces: [])], ages: [9]))
    }
    let outputPage = OutputPage(pieces: [AttemptPiece(attempt: 1, piece: .seal)], completes: false)
    try await peer.returning(outputPage) { try await node.call(Calls.outputPage, (of: id, from: .start)) }
    try await node.call(Calls.adoptOutput, (outputPage, of: id))
    let jobEnd = LoggedEvent(
      position: 1, job: id, runner: runner, callerID: "me", event: JobEvent(.completed, at: time, node: other))
    try await peer.returning(true) {
      try await node.call(Calls.adoptWebhooks, [PendingWebhook(webhook: "w", node: other, event: jobEnd)])
    }

    let transfer = TransferID(trusted: "0123456789abcdef0123456789abcdef")
    let activity = GiverActivity(running: [id], hasBacklog: true)
    let release = TransferRequest(
      runner: runner, epoch: 9, receiver: other, acknowledged: [transfer], refused: [id], known: activity)
    try await node.call(Calls.receive, (runner, epoch: 4, from: other))
    var started = record
    (started.status, started.lease) = (.running, JobLease(number: 7, seconds: 60, worker: WorkerName(trusted: "w")))
    let leasedOffer = LeasedOffer(
      transfer: transfer, record: started, history: "h", pieces: [], artifacts: "set", milliseconds: 5)
    try await peer.returning(TransferOffer(leased: [leasedOffer], waiting: .empty)) {
      try await node.call(Calls.transfer, release)
    }
    let waiting = TransferBatch(offers: [OfferedJob(transfer: transfer, record: record)], activity: activity)
    try await peer.returning(TransferOffer(waiting: waiting)) { try await node.call(Calls.transfer, release) }
    try await peer.returning(true) { try await node.call(Calls.isStopping) }
    try await peer.returning([true]) { try await node.call(Calls.claim, [transfer]) }
    try await node.call(Calls.confirm, [transfer])
    let rated = RatedStart(
      id: .init(queue: queue, number: 3), subject: .key("k"), time: time, expiry: time + .seconds(1))
    try await peer.returning(QueueLeftovers(runners: [runner], starts: [rated], now: time)) {
      try await node.call(Calls.leftovers, (of: [queue], after: rated.id))
    }

    let mark = NameLedger.Mark(process: 1, departures: 2)
    try await peer.returning(NameReply(mark: mark, obstacles: [0: .job, 1: .busy, 2: .keyHolder(id)])) {
      try await node.call(
        Calls.inquire, NameInquiry(asker: other, since: mark, claims: [NameClaim(job), NameClaim(id: id)]))
    }
    try await node.call(Calls.settle, [id])
    try await peer.returning([[other]]) {
      try await node.call(
        Calls.findHolders, (NameInquiry(asker: other, since: nil, claims: [NameClaim(job)]), among: [other]))
    }
    try await node.call(Calls.replaceNames, (other, NameList.active.rawValue, [7], true, false))
    try await node.call(Calls.decline, ([DeclinedOffer(job: id, reason: "r")], of: runner))
    try await peer.returning([7 as UInt64]) { try await node.call(Calls.spooledLeases) }
    try await peer.returning(SubmissionReceipt(errors: [nil], result: .success("s"), unchecked: [other])) {
      try await node.call(Calls.accept, ([job], .run))
    }

    let lease = WorkLease(job: id, runner: runner, number: 255)
    var work = WorkRequest(runner: runner, worker: WorkerName(trusted: "w"))
    (work.executors, work.limit, work.waitMilliseconds) = ([.shell], 2, 3)
    let output = JobOutput(
      stdout: [1, 2], stderr: [3, 4], stdoutDropped: 5, stderrDropped: 6, stdoutTailBytes: 1, stderrTailBytes: 2)
    try await peer.returning([LeasedJob(record: record, lease: lease, seconds: 30)]) {
      try await node.call(Calls.fetch, work)
    }
    try await peer.returning(RenewalState.stop) { try await node.call(Calls.renew, lease) }
    try await peer.returning(true) {
      try await node.call(Calls.keep, (OutputPiece(number: 9, output: output), of: lease))
    }
    try await node.call(Calls.finish, (lease, WorkOutcome(.error("e"), exitStatus: 3, cause: .signal)))
    try await node.call(Calls.giveBack, lease)

    let errors: [SupervisorError?] = [nil, .duplicate(of: id), .leaseOver(id), .callLost(other, "x")]
    let event = JobEvent(.failed, at: time, node: other, attempt: 2, reason: "x")
    let logged = LoggedEvent(position: 7, job: id, runner: runner, callerID: "c", event: event)
    let log = LogRequest(node: other, place: .after(5), filter: EventFilter(), limit: 9, waitMilliseconds: 4)
    let range = OutputRequest(stdout: 0, stderr: 1, limit: 9)
    try await peer.returning(errors) { try await node.call(Calls.submit, ([job], starts: true)) }
    try await peer.returning(errors) { try await node.call(Calls.startJobs, [job]) }
    try await node.call(Calls.create, job)
    try await peer.returning(JobResult.success("s")) { try await node.call(Calls.run, job) }
    try await node.call(Calls.start, (id, of: scope))
    try await node.call(Calls.startNow, (id, of: scope))
    try await node.call(Calls.stop, (id, of: scope))
    try await node.call(Calls.delete, (id, of: scope))
    try await node.call(Calls.retry, (id, of: .all))
    try await peer.returning(JobDetails(record: record, history: [event], node: other, waiting: "w")) {
      try await node.call(Calls.details, (id, of: scope))
    }
    try await peer.returning([JobDependent(id: id, runner: runner)]) { try await node.call(Calls.dependents, (id, 5)) }
    try await peer.returning(LogPage(events: [logged], last: 7, isFull: true)) { try await node.call(Calls.log, log) }
    try await peer.returning(JobSummary(record)) { try await node.call(Calls.summary, id) }
    try await peer.returning([JobSummary(record), nil]) { try await node.call(Calls.summaries, [id, id]) }
    try await peer.returning(true) { try await node.call(Calls.has, id) }
    try await peer.returning(JobResult.error("e")) { try await node.call(Calls.result, (id, of: scope)) }
    try await peer.returning(JobPage(jobs: [record], positions: ["1-2"], isLast: false)) {
      try await node.call(Calls.query, JobQuery(limit: 1, maximumBytes: 2))
    }
    try await peer.returning(range.part(of: output, attempt: 1, isFinal: true)) {
      try await node.call(Calls.output, (id, of: scope, range))
    }
  }
}

private func callFiles(_ node: Peer, _ peer: PeerCallTests.Recorder) async throws {
  let (runner, job) = (RunnerName(trusted: "r"), JobID(trusted: "j"))
  let set = FileSet([FileEntry(path: "a/b", kind: .executable, size: 1, chunks: ["c"])], of: runner)
  var attachments = JobAttachments()
  (attachments.arguments, attachments.inputs, attachments.inputRunners) = (["", "a b"], set.id, [runner])
  let state = JobFileState(
    node: NodeName(trusted: "n"), runner: runner, status: .running, attempt: 2, lease: 3, attachments: attachments,
    artifacts: "s", returnedBytes: 4)
  try await node.call(Calls.putChunks, ([WireBytes([1])], for: runner))
  try await peer.returning(["c"]) { try await node.call(Calls.commitFiles, set) }
  try await node.call(Calls.attachFiles, (set.id, to: job, attempt: 2))
  try await peer.returning(Optional(set)) { try await node.call(Calls.fileSet, set.id) }
  try await peer.returning(Optional(set)) { try await node.call(Calls.gatherFiles, (set.id, of: runner)) }
  try await peer.returning([WireBytes([1])]) { try await node.call(Calls.chunks, (["c"], ofSet: set.id)) }
  try await peer.returning(state) { try await node.call(Calls.fileState, (job, of: .all)) }
  try await peer.returning(WireBytes([1])) {
    try await node.call(Calls.returnValue, (job, of: .all, attempt: 2, from: 3))
  }
}

private func callReleases(_ node: Peer, _ peer: PeerCallTests.Recorder) async throws {
  let runner = RunnerName(trusted: "r")
  let progress = CodeProgress(node: NodeName(trusted: "n"), state: .failed, error: "why")
  try await peer.returning(WireBytes([2])) {
    try await node.call(Calls.swapDeployment, (runner, WireBytes([1]), WireBytes([2])))
  }
  try await peer.returning(progress) { try await node.call(Calls.codeProgress, (runner, "token")) }
  try await peer.returning(true) { try await node.call(Calls.hasTree, "tree") }
  try await peer.returning(["tree"]) { try await node.call(Calls.checkTrees, ["tree", "other"]) }
}

private func callClusterWork(_ node: Peer, _ peer: PeerCallTests.Recorder) async throws {
  let (runner, run) = (RunnerName(trusted: "r"), NodeRun(node: NodeName(trusted: "n"), address: "[::1]:1", number: 7))
  let me = ExecutingNode(run: run, labels: ["gpu"], executors: [.echo], granted: [runner: [.shell]])
  let order = WorkOrder(node: me, runner: runner, count: 2)
  let lease = WorkLease(job: JobID(trusted: "j"), runner: runner, number: 9)
  let report = AttemptReport(.aborted("why: output"), summary: "why", output: JobOutput(stdout: [1], stderr: [2]))
  let usage = SlotUsage(
    node: run.node, used: 1, cap: 2, isCapConfigured: true, localConcurrency: 3, ownsClusterRunner: false)
  try await peer.returning([LeasedJob]()) { try await node.call(Calls.takeWork, order) }
  try await peer.returning([LeasedJob]()) { try await node.call(Calls.reportWork, (lease, report, next: order)) }
  let masked = try #require(MaskCounts(stdout: 1, stderr: 2, result: 3))
  try await peer.returning([LeasedJob]()) {
    try await node.call(Calls.reportMaskedWork, (lease, report, masked, next: order))
  }
  try await node.call(Calls.reportUnstarted, (lease, report, .machine))
  try await node.call(Calls.reportAdvised, (lease, report, .retry(after: .seconds(2)), masked))
  var timed = report
  timed.times = OutputTimes([[1000, 1, 2]])
  try await peer.returning([LeasedJob]()) {
    try await node.call(Calls.reportTimedWork, (lease, TimedReport(timed), next: order))
  }
  let leftovers = try #require(LeftoverProcesses(count: 2, names: ["sleep"]))
  try await peer.returning([LeasedJob]()) {
    try await node.call(Calls.reportLeftovers, (lease, TimedReport(timed), leftovers, next: order))
  }
  timed.duration = .microseconds(70)
  let (ends, exchange) = ([LeaseEnd(lease, timed)], LeaseExchange(recorded: [true]))
  try await peer.returning(exchange) { try await node.call(Calls.exchangeWork, (ends, order)) }
  let request = WorkRequest(runner: runner, worker: WorkerName(trusted: "w"))
  try await peer.returning(exchange) { try await node.call(Calls.exchangeLeases, (ends, 16, request)) }
  try await node.call(Calls.checkHealth)
  try await peer.returning(true) { try await node.call(Calls.stopWork, lease) }
  try await peer.returning(run) { try await node.call(Calls.currentRun) }
  try await peer.returning([7 as UInt64]) { try await node.call(Calls.disownLeases, (run, [7, 8])) }
  let size = ResourceAmounts(["cpus": 500, "gpus": 1])
  try await peer.returning([LeasedJob]()) { try await node.call(Calls.takeSizedWork, (order, size: size)) }
  let load = ResourceLoad(total: size, used: ResourceAmounts(), enforcesMemory: true, spare: size)
  let activity = NodeActivity(slots: usage, uncappedJobs: 1, uptimeMilliseconds: 5, resources: load)
  try await peer.returning(activity) { try await node.call(Calls.activity) }
  try await peer.returning(["n", nil] as [String?]) {
    try await node.call(Calls.executionSites, [lease.job, lease.job])
  }
  let problem = Problem(.queueUnserved, subject: "r", runner: RunnerName(trusted: "r"), cause: "c", remedy: "x")
  try await peer.returning([OpenProblem(problem: problem, since: Timestamp(milliseconds: 1), reporters: [usage.node])])
  { try await node.call(Calls.openProblems) }
  try await peer.returning(NodeIsolation(node: usage.node, executors: [.shell: .sandbox])) {
    try await node.call(Calls.jobIsolation)
  }
  let confinement = ConfinementReport(
    node: usage.node, isPending: true, obstacles: ["o"], unwritableDirectories: ["/d"], olderProcesses: ["p"])
  try await peer.returning(confinement) { try await node.call(Calls.confinement, false) }
  let service = ServiceName(trusted: "web")
  try await peer.returning(true) { try await node.call(Calls.occupiesService, service) }
  try await peer.returning(Bool?.some(true)) {
    try await node.call(Calls.relayOccupancy, (NodeName(trusted: "n"), service))
  }
  try await node.call(Calls.awaitServiceStops, [service])
  var copy = CopyReport(service: service, node: usage.node, replica: 1, revisionID: 7)
  (copy.pid, copy.failures, copy.healthySeconds, copy.isShell) = (9, 2, 1.5, true)
  try await peer.returning(NodeCopies(copies: [copy], delays: [.init(service: service, reason: "r", isLasting: true)]))
  {
    try await node.call(Calls.serviceDetails, (of: [service], measuresMemory: true))
  }
  try await peer.returning([SignalOutcome(node: usage.node, replica: 1, pid: 9, refusal: nil)]) {
    try await node.call(Calls.signalService, (service, 7, "HUP", nil))
  }
  let hints = ServiceHints(service: service, node: usage.node, holders: "job a", newPaths: ["/srv/v2"], newPathCount: 6)
  try await peer.returning([hints]) { try await node.call(Calls.serviceHints, [service]) }
  try await peer.returning([["w"]]) { try await node.call(Calls.workerWarnings, [service]) }
  let (room, laterRoom) = (ResourceAmounts(["gpus": 1]), ResourceAmounts(["gpus": 2]))
  try await peer.returning(NodeAdmission(room: room, laterRoom: laterRoom, obstacles: [nil, "o"])) {
    try await node.call(Calls.admitServices, ([service, service], [7, 8]))
  }
  try await node.call(Calls.reportLoss, lease)
  try await peer.returning(true) { try await node.call(Calls.hasLeftService, (service, 8)) }
  let logged = ServiceLogLine(unixMilliseconds: 1, replica: 2, stream: .stderr, text: "x")
  try await peer.returning(NodeLogPage(node: usage.node, lines: [logged], next: 3)) {
    try await node.call(Calls.serviceLog, (of: service, id: 7, replica: nil, after: 1, tail: 5))
  }
  let surveyed = RunnerName(trusted: "r")
  try await peer.returning(JobCounts(counts: [.failed: 3], capped: [.failed])) {
    try await node.call(Calls.countJobs, JobQuery())
  }
  try await peer.returning(true) { try await node.call(Calls.awaitArrivals, surveyed) }
  let space = NodeSpace(node: usage.node, store: StoreSpace(bytes: 9, isFull: true), volume: Volume(free: 1, total: 20))
  try await peer.returning(space) { try await node.call(Calls.diskSpace) }
  var losses = DataLosses()
  losses.add(3, of: .output, on: usage.node, reason: "slow")
  try await peer.returning(losses.recent()) { try await node.call(Calls.dataLosses) }
  try await peer.returning([JobID(trusted: "a")]) { try await node.call(Calls.neededJobs, [JobID(trusted: "a")]) }
  let oldest: QueueWait? = QueueWait(runner: surveyed, since: Timestamp(milliseconds: 1), milliseconds: 2)
  try await peer.returning(oldest) { try await node.call(Calls.oldestWait, [surveyed]) }
  try await peer.returning([SupervisorError?]()) {
    try await node.call(Calls.rehearse, ([], storing: [surveyed], without: [lease.job]))
  }
  try await callMove(node, peer)
  try await callRestart(node, peer)
  try await callWebhooks(node, peer)
  try await callSizes(node, peer, order)
  try await node.call(Calls.retryLonger, (JobID(trusted: "a"), of: .all, timeout: 90))
  try await node.call(Calls.changeClosingJob, (closingJob: JobID(trusted: "run"), .stop))
  try await peer.returning([JobSummary]()) {
    try await node.call(Calls.scheduledJobs, (of: [ScheduleName(trusted: "s")], limit: 20))
  }
  let listed = WorkerStatus(id: .init(runner: surveyed, name: WorkerName(trusted: "w")), node: NodeName(trusted: "b"))
  try await peer.returning([listed]) { try await node.call(Calls.workers, nil) }
}

private func callRestart(_ node: Peer, _ peer: PeerCallTests.Recorder) async throws {
  let fields: [any WireValue] = [7, "failed", "v", 1, 2, Optional("e")]
  let report = try RestartReport(wireBytes: fields.flatMap { $0.wireBytes })
  #expect((report.id, report.state, report.jobs, report.copies, report.error) == (7, .failed, 1, 2, "e"))
  try await peer.returning(report) { try await node.call(Calls.restart) }
  try await peer.returning(Optional(report)) { try await node.call(Calls.lastRestart) }
  try await node.call(Calls.noteRestart, (NodeName(trusted: "a"), true))
  var trial = MoveTrial()
  (trial.shortage, trial.bytes, trial.retainedBytes) = ("s", 1, 2)
  try await peer.returning(trial) { try await node.call(Calls.tryMove, ("url", 4)) }
}

private func callWebhooks(_ node: Peer, _ peer: PeerCallTests.Recorder) async throws {
  let request = WebhookRequest(webhook: "w", kind: "stored mail", id: "i", body: [1], recipients: ["a@b", "c@d"])
  let response: WebhookResponse? = WebhookResponse(status: 550, retryAfterSeconds: 1, error: "e", accepted: ["a@b"])
  try await peer.returning(response) { try await node.call(Calls.carryWebhook, request) }
  try await peer.returning(response) { try await node.call(Calls.testWebhook, "w") }
}

private func callSizes(_ node: Peer, _ peer: PeerCallTests.Recorder, _ order: WorkOrder) async throws {
  let size = ResourceAmounts(["gpus": 1])
  let (offer, room) = (SizeOffer([size], reserved: size), NodeRoom(attainable: size, free: ResourceAmounts()))
  let offers = [RunnerOffer(runner: order.runner, offer: offer)]
  try await peer.returning(offers) { try await node.call(Calls.awaitSizes, (order.node, size, room, offers)) }
  try await peer.returning(WorkDelivery(floor: size, offer: offer)) {
    try await node.call(Calls.takeFittingWork, (order, [size], offer))
  }
  let claim = SlotClaim(order.runner, clusterOwner: NodeName(trusted: "a"), size: size)
  var shortfall = Shortfall(amounts: size, lacksSlot: true, holderCount: 2, reservation: claim)
  shortfall.holders = [SlotHolder(name: "j", runner: order.runner, isService: false)]
  try await peer.returning(shortfall) { try await node.call(Calls.shortfall, claim) }
}

private func callMove(_ node: Peer, _ peer: PeerCallTests.Recorder) async throws {
  var report = MoveReport()
  (report.database, report.jobs, report.finishedJobs, report.retainedJobs) = ("d", 1, 2, 3)
  (report.bytes, report.running, report.transfers, report.isBound) = (4, 5, 6, true)
  let bind = MoveCall(.bind, url: "u", attempt: 7)
  try await peer.returning(report) { try await node.call(Calls.moveStore, bind) }
  try await peer.returning(report) { try await node.call(Calls.moveStoreWithLease, (bind, 120)) }
  let request: [any WireValue] = ["bind", "u", 7]
  let response: [any WireValue] = ["d", 1, 2, 3, 4, 5, 6, true]
  let expected: [[UInt8]] = [request, response].map { values in values.flatMap { $0.wireBytes } }
  #expect([bind.wireBytes, report.wireBytes] == expected)
}
