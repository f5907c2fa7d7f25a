import EventLoop
import Foundation
import JobFiles
import Logging
import TestKit
import Testing

@testable import JobModel
@testable import Registry
@testable import Work

/// The node that holds the jobs. It records what it accepts, and takes nothing after the end of a lease.
private actor Holder: LeaseRecipient {
  enum Condition: CaseIterable { case up, down, losesResponses, diskFull }
  struct Attempt: Equatable {
    var output: [Int] = []
    var artifacts: [String] = []
    var end: AttemptEnd?
  }

  private var condition = Condition.up
  private var refusesArtifacts = false
  private var uploadTime = Duration.zero
  private var chunks: Set<String> = []
  private(set) var attempts: [WorkLease: Attempt] = [:]
  private(set) var renewals = 0
  private(set) var confirmations = 0
  private(set) var missedCalls = 0
  private(set) var stderr = ""

  func become(_ condition: Condition) { self.condition = condition }
  func stallUploads(for time: Duration) { uploadTime = time }
  func refuseArtifacts() { refusesArtifacts = true }

  private func call(_ lease: WorkLease, writes: Bool = true, _ change: (inout Attempt) -> Void = { _ in })
    throws(SupervisorError)
  {
    if condition == .down {
      missedCalls += 1
      throw .ownerUnreachable([NodeName(trusted: "n1")], "down")
    }
    guard attempts[lease]?.end == nil else { throw .leaseOver(lease.job) }
    if condition == .diskFull, writes { throw .store(.unavailable("the disk is full")) }
    change(&attempts[lease, default: Attempt()])
    if condition == .losesResponses { throw .callLost(NodeName(trusted: "n1"), "lost") }
  }

  func keep(_ piece: OutputPiece, of lease: WorkLease) throws(SupervisorError) -> Bool {
    try call(lease) { if !$0.output.contains(piece.number) { $0.output.append(piece.number) } }
    stderr += String(decoding: piece.output.stderr, as: UTF8.self)
    return true
  }

  func end(_ lease: WorkLease, with report: AttemptReport) throws(SupervisorError) {
    if attempts[lease]?.end != report.end { try call(lease) { $0.end = report.end } }
  }

  func renew(_ lease: WorkLease) throws(SupervisorError) -> RenewalState {
    try call(lease, writes: false)
    renewals += 1
    return .active
  }

  func confirm(_ lease: WorkLease) throws(SupervisorError) {
    try call(lease, writes: false)
    confirmations += 1
  }

  nonisolated func artifacts(of lease: WorkLease) -> any UploadTarget { Uploads(holder: self, lease: lease) }

  private struct Uploads: UploadTarget {
    let holder: Holder
    let lease: WorkLease
    func put(_ chunks: [[UInt8]]) async throws { try await holder.put(chunks, lease) }
    func commit(_ tree: FileTree) async throws -> FileCommit { try await holder.commit(tree, lease) }
  }

  private func put(_ data: [[UInt8]], _ lease: WorkLease) async throws {
    if uploadTime > .zero { try await Task.sleep(for: uploadTime) }
    try call(lease)
    chunks.formUnion(data.map(Chunk.name))
  }

  private func commit(_ tree: FileTree, _ lease: WorkLease) async throws -> FileCommit {
    if uploadTime > .zero { try await Task.sleep(for: uploadTime) }
    try call(lease, writes: false)
    if refusesArtifacts { throw FileError("not declared") }
    let missing = tree.files.flatMap(\.chunks).filter { !chunks.contains($0) }
    guard missing.isEmpty else { return .missing(missing) }
    try call(lease) { $0.artifacts = tree.files.map(\.path).sorted() }
    return .stored(id: "id")
  }
}

/// A node's spool, which can restart.
private final class Site {
  let (holder, directory, log) = (Holder(), TemporaryDirectory(), LogRecorder())
  private let (loop, limits): (EventLoop, ResultSpool.Limits)
  private var tasks: BackgroundTasks
  private(set) var spool: ResultSpool!

  init(on loop: EventLoop, bytes: Int = 1 << 20) async {
    (self.loop, tasks) = (loop, BackgroundTasks(on: loop))
    limits = ResultSpool.Limits(chunkBytes: bytes, otherBytes: bytes, retryDelay: .milliseconds(2))
    await restart()
  }

  var path: String { "\(directory.path)/spool" }
  var files: [String] { ((try? FileManager.default.contentsOfDirectory(atPath: path)) ?? []).sorted() }

  func restart() async {
    await tasks.cancelAndWait()
    tasks = BackgroundTasks(on: loop)
    spool = ResultSpool(limits, tasks: tasks, on: loop, logger: Logger(label: "spool", factory: log.handler))
    await spool.open(SpoolDirectory(path: path))
    await spool.start(for: holder)
  }

  func end(_ lease: WorkLease, _ end: AttemptEnd) async throws {
    _ = try await spool.end(lease, with: AttemptReport(end), at: holder) { [holder] () async throws(SupervisorError) in
      try await holder.end(lease, with: AttemptReport(end))
      return []
    }
  }

  /// Lets the holder take everything, and stops.
  func drain(leaving rest: [String] = []) async {
    await holder.become(.up)
    #expect(await eventually { files == rest }, "\(files)")
    await tasks.cancelAndWait()
  }
}

private func lease(_ number: Int) -> WorkLease {
  WorkLease(job: JobID(trusted: "j\(number)"), runner: RunnerName(trusted: "r"), number: UInt64(number))
}

private func piece(_ number: Int) -> OutputPiece { OutputPiece(number: number, output: JobOutput(stdout: [10])) }

private func tree(_ names: [String]) -> FileTree {
  FileTree(names.map { FileEntry(path: $0, size: $0.utf8.count, chunks: [Chunk.name(of: Array($0.utf8))]) })
}

private let success = AttemptEnd.finished(WorkOutcome(.success("done")))

/// Makes one call at a time, as the workers do, and repeats one that fails.
private struct Worker {
  let lease: WorkLease
  let (pieces, artifacts): (Int, [String])
  private(set) var acknowledged = Holder.Attempt()
  private var unsent: [String] = []

  init(_ number: Int, pieces: Int, files: Int) {
    (lease, self.pieces, artifacts) = (SupervisorTests.lease(number), pieces, (0..<files).map { "\(number)-\($0)" })
  }

  mutating func step(at site: Site) async throws {
    if acknowledged.output.count < pieces {
      _ = try await site.spool.keep(piece(acknowledged.output.count), of: lease, at: site.holder)
      acknowledged.output.append(acknowledged.output.count)
    } else if let name = unsent.last {
      try await site.spool.put([Array(name.utf8)], of: lease, at: site.holder)
      unsent.removeLast()
    } else if acknowledged.artifacts != artifacts {
      switch try await site.spool.commit(tree(artifacts), of: lease, at: site.holder) {
      case .stored: acknowledged.artifacts = artifacts
      case .missing(let names): unsent = artifacts.filter { names.contains(Chunk.name(of: Array($0.utf8))) }
      }
    } else {
      try await site.end(lease, success)
      acknowledged.end = success
    }
  }
}

@Suite(.timeLimit(.minutes(5))) struct ResultSpoolTests {
  @Test(arguments: TestSeed.values(8))
  func `the holder gets all acknowledged calls in order, through outages, restarts and a full spool`(seed: UInt64)
    async throws
  {
    try await withLoop { loop in
      var random = SplitMix(seed: seed, stream: "spool")
      let site = await Site(on: loop, bytes: seed % 2 == 0 ? 5 * 4096 : 1 << 20)
      var workers = (0..<6).map {
        Worker($0, pieces: .random(in: 0...4, using: &random), files: .random(in: 0...3, using: &random))
      }
      var mostFiles = 0
      await site.holder.become(.down)
      while let index = workers.indices.filter({ workers[$0].acknowledged.end == nil }).randomElement(using: &random) {
        do { try await workers[index].step(at: site) } catch {
          #expect((error as? SupervisorError)?.isTransient == true, "\(error)")
        }
        mostFiles = max(mostFiles, site.files.count)
        switch Int.random(in: 0..<20, using: &random) {
        case _ where mostFiles == 0: break
        case 0: await site.restart()
        case 1...3: await site.holder.become(Holder.Condition.allCases.randomElement(using: &random)!)
        case 4...6: try await loop.sleep(for: .milliseconds(3))
        default: break
        }
        let worker = workers[index]
        if worker.acknowledged.end != nil {
          await site.spool.abandon(worker.lease, with: .workerStopped, at: site.holder)
        }
      }
      await site.drain()
      for worker in workers { #expect(await site.holder.attempts[worker.lease] == worker.acknowledged) }
    }
  }

  @Test func `the end of a dead worker's lease follows its output, and waits for its report in flight`() async throws {
    try await withLoop { loop in
      let site = await Site(on: loop)
      let (spool, holder, sent, lost) = (site.spool!, site.holder, Gate(), Gate())
      await holder.become(.down)
      _ = try await spool.keep(piece(0), of: lease(1), at: holder)
      await spool.abandon(lease(1), with: AttemptReport(.expired), at: holder)

      async let reported = spool.end(lease(2), with: AttemptReport(success), at: holder) {
        () async throws(SupervisorError) in
        sent.open()
        await lost.wait()
        throw .callLost(NodeName(trusted: "n1"), "lost")
      }
      await sent.wait()
      async let abandoned: Void = spool.abandon(lease(2), with: .workerStopped, at: holder)
      try await loop.sleep(for: .milliseconds(20))
      lost.open()
      _ = try await (reported, abandoned)
      #expect(await spool.resultCount == 1)

      await site.restart()
      await site.drain()
      #expect(await holder.attempts == [lease(1): .init(output: [0], end: .expired), lease(2): .init(end: success)])
    }
  }

  @Test(arguments: [true, false])
  func `a report that hangs is copied to the disk, and the copy lasts until an acknowledgement`(isAcknowledged: Bool)
    async throws
  {
    try await withLoop { loop in
      let site = await Site(on: loop)
      let (spool, holder, response) = (site.spool!, site.holder, Gate())
      async let reported = spool.end(lease(1), with: AttemptReport(success), at: holder) {
        () async throws(SupervisorError) in
        await response.wait()
        guard isAcknowledged else { throw .callLost(NodeName(trusted: "n1"), "lost") }
        return []
      }
      #expect(await eventually { await spool.resultCount == 1 })
      #expect(await holder.attempts[lease(1)]?.end == nil && site.files.count == 1)
      response.open()
      _ = try await reported
      await site.drain()
      #expect(await holder.attempts[lease(1)]?.end == (isAcknowledged ? nil : success))
    }
  }

  @Test func `a peer disowns only the leases that have never reached it, and then refuses them`() async throws {
    try await withLoop { loop in
      let site = await Site(on: loop)
      let received = ReceivedLeases(site.spool, on: loop)
      let runs = [1, 2].map { NodeRun(node: NodeName(trusted: "n2"), address: "a:1", number: $0) }
      await received.start(as: runs[1])
      await site.holder.become(.down)
      for number in [1, 2] { #expect(await received.accept(lease(number))) }
      try await site.end(lease(2), success)
      await received.finish(lease(2))

      #expect(await received.disown([1, 2, 3], grantedTo: runs[0]) == [])
      #expect(await received.disown([1, 2, 3], grantedTo: runs[1]) == [3])
      #expect(await !received.accept(lease(3)))
      await site.drain()
    }
  }

  @Test func `the end of a dead worker's lease reaches the holder although the spool has no room`() async throws {
    try await withLoop { loop in
      let site = await Site(on: loop, bytes: 0)
      let (spool, holder) = (site.spool!, site.holder)
      await holder.become(.down)
      async let abandoned: Void = spool.abandon(lease(1), with: .workerStopped, at: holder)
      #expect(await eventually { await holder.missedCalls > 0 })
      await site.drain()
      await abandoned
      #expect(await holder.attempts[lease(1)]?.end == AttemptReport.workerStopped.end)
    }
  }

  @Test func `a full spool logs one warning for the retries of all its workers`() async throws {
    try await withLoop { loop in
      let site = await Site(on: loop, bytes: 0)
      await site.holder.become(.down)
      for number in [1, 2, 1, 2] {
        await #expect(throws: SupervisorError.self) { try await site.end(lease(number), success) }
      }
      let message = "cannot spool the output or the result of a job"
      #expect(site.log.all == ["warning \(message) job=j1 reason=the spool is full suppressed=0"])
    }
  }

  @Test func `a result that cannot be stored keeps its lease, and is a problem`() async throws {
    try await withLoop { loop in
      let site = await Site(on: loop)
      func cause() async -> String? { await site.spool.problem(of: NodeName(trusted: "n2"))?.cause }
      await site.holder.become(.down)
      try await site.end(lease(1), success)
      #expect(await eventually { await cause() == "n2 holds 1 result for n1" })
      await site.holder.become(.diskFull)
      #expect(await eventually { await cause()?.contains("the disk is full") == true })
      #expect(await eventually { await site.holder.renewals > 2 })
      await site.drain()
      #expect(await cause() == nil)
    }
  }

  @Test func `an upload that hangs goes to the spool, and outlasts a restart with its result`() async throws {
    try await withLoop { loop in
      let site = await Site(on: loop)
      await site.holder.stallUploads(for: .seconds(3600))
      var worker = Worker(1, pieces: 0, files: 2)
      while worker.acknowledged.end == nil { try await worker.step(at: site) }
      #expect(await site.spool.resultCount == 1)
      await site.holder.stallUploads(for: .zero)
      await site.restart()
      await site.drain()
      #expect(await site.holder.attempts[worker.lease] == worker.acknowledged)
    }
  }

  @Test func `a slow upload reaches the holder although the spool has no room`() async throws {
    try await withLoop { loop in
      let site = await Site(on: loop, bytes: 0)
      await site.holder.stallUploads(for: .milliseconds(1100))
      var worker = Worker(1, pieces: 0, files: 1)
      for _ in 0..<4 { try await worker.step(at: site) }
      #expect(await site.holder.attempts[worker.lease] == Holder.Attempt(artifacts: ["1-0"], end: success))
      await site.drain()
    }
  }

  @Test(arguments: [false, true])
  func `a job fails if its spooled artifacts are refused`(restarts: Bool) async throws {
    try await withLoop { loop in
      let site = await Site(on: loop)
      await site.holder.become(.down)
      await site.holder.refuseArtifacts()
      var worker = Worker(1, pieces: 0, files: 1)
      while worker.acknowledged.artifacts.isEmpty { try await worker.step(at: site) }
      await site.holder.become(.up)
      // The spool confirms a lease only when it has nothing to deliver, so it knows of the refusal by then.
      #expect(await eventually { await site.holder.confirmations > 0 })
      if restarts { await site.restart() }
      try await worker.step(at: site)
      await site.drain()
      let failure = WorkOutcome(.error("its artifacts were refused: not declared"))
      #expect(await site.holder.attempts[worker.lease]?.end == .finished(failure))
    }
  }

  @Test func `damaged output leaves a notice in the log, and a later format stays`() async throws {
    try await withLoop { loop in
      let site = await Site(on: loop)
      await site.holder.become(.down)
      for number in 0...1 { _ = try await site.spool.keep(piece(number), of: lease(1), at: site.holder) }
      try await site.end(lease(1), success)
      #expect(truncate("\(site.path)/\(site.files[0])", 20) == 0)
      let later = "\(site.files[0].prefix(64)).7.output"
      site.directory.write("\u{2}", to: "spool/\(later)")
      site.directory.write("half", to: "spool/\(later).new")
      await site.restart()
      await site.drain(leaving: [later])
      #expect(await site.holder.attempts[lease(1)] == .init(output: [OutputPiece.unnumbered, 1], end: success))
      #expect(await site.holder.stderr == "\n[output lost: a file in the spool of the worker's node is damaged]\n")
    }
  }

  @Test func `a spool that cannot be read is a problem, and acknowledges nothing`() async throws {
    try await withLoop { loop in
      let site = await Site(on: loop)
      site.directory.write("", to: "spool")
      await site.restart()
      await site.holder.become(.down)
      await #expect(throws: SupervisorError.self) { try await site.end(lease(1), success) }
      #expect(await site.spool.problem(of: NodeName(trusted: "n2"))?.cause.contains("ENOTDIR") == true)
    }
  }

  @Test func `the spool leaves the last free space to the store`() throws {
    let temporary = TemporaryDirectory()
    let directory = SpoolDirectory(path: temporary.path, sparedBytes: .max)
    let file = SpoolFile(number: 0, kind: .output, bytes: 1)
    let error = #expect(throws: UVError.self) { try directory.write([0], to: file, of: lease(1)) }
    #expect(error?.code == UVError.noSpace)
  }

  /// Files of format 1, which every later release must read.
  private static let stored: [(name: String, hex: String)] = [
    (
      "0.output",
      """
      0100000007313a313a726a310000000000000004000000010a00000000000000000000000000000000000000000000000000000000000000
      0000000000
      """
    ),
    ("1.chunks", "0100000007313a313a726a31000000010000000161"),
    (
      "2.artifacts",
      """
      0100000007313a313a726a31000000655b7b2270617468223a2261222c2273697a65223a312c226368756e6b73223a5b2263613937383131
      3263613162626463616661633233316233396132336463346461373836656666383134376334653732623938303737383561666565343862
      62225d7d5d0000000172
      """
    ),
    (
      "3.result",
      """
      0100000007313a313a726a310001000000026f6b00000001010000000000000001010000000000000002010000000000000000000000010a
      0000000000000000000000000000000000000000000000000000000000000000000000000001000000000000000300000000000000000000
      0000000000000100000001000000030000000000000001000000000000000100000000000000000001000000000000000100000001000000
      017800
      """
    ),
    (
      "4.result",
      """
      0100000007313a313a726a310000000000026e6f0100000000000000030001000000026e6f0000010000000001010000
      """
    ),
    ("5.release", "0100000007313a313a726a3104000000000000000001"),
  ]

  @Test func `the files of format 1 are read whole`() throws {
    let usage = ResourceUsage(
      cpuMicroseconds: 1, peakMemoryBytes: 2, masked: MaskCounts(stdout: 3, stderr: 0, result: 0),
      times: OutputTimes([[1, 1, 0]]), leftovers: LeftoverProcesses(count: 1, names: ["x"]))
    let failure = WorkOutcome(.error("no"), exitStatus: 3)
    let entries: [SpoolEntry] = [
      .output(piece(4)), .chunks([[97]]), .artifacts(FileSet(tree(["a"]), of: lease(1).runner)),
      .end(AttemptReport(WorkOutcome(.success("ok")), usage: usage, output: piece(0).output, advice: nil, fault: nil)),
      .end(AttemptReport(failure, usage: nil, output: nil, advice: .neverRetry, fault: .machine)),
      .end(AttemptReport(.expired)),
    ]
    let temporary = TemporaryDirectory()
    let (directory, prefix) = (SpoolDirectory(path: temporary.path), Chunk.name(of: Array("1:1:rj1".utf8)))
    for (name, hex) in Self.stored {
      let digits = Array(hex.filter(\.isHexDigit))
      let bytes = stride(from: 0, to: digits.count, by: 2).map { UInt8(String(digits[$0...$0 + 1]), radix: 16)! }
      try Data(bytes).write(to: URL(fileURLWithPath: "\(temporary.path)/\(prefix).\(name)"))
    }
    let state = try #require(try directory.load().leases[lease(1)])
    let read = try (state.queue + state.retained).sorted { $0.number < $1.number }.map {
      try #require(try directory.read($0, of: lease(1)))
    }
    #expect(read.map { "\($0)" } == entries.map { "\($0)" })
  }
}
