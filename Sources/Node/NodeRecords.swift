import Alerts
import Cluster
import EventLoop
import ExactText
import Gossip
import Logging
import NodeSettings
import PostgresJobStore
import Supervisor
import SupervisorAPI
import Terminal

/// A node's replicated records, and the directories that index them by kind.
struct NodeRecords {
  /// Persists the records on this node's disk.
  let keeper: RecordKeeper
  /// The runner settings that were changed at run time.
  let catalog = CatalogDirectory()
  let schedules = ScheduleDirectory()
  let labels = LabelDirectory()
  let alerts = AlertDirectory()
  let joinTokens = RecordCache(.joinToken) { IssuedToken($0) }
  let problems: ProblemStorage
  let setAside: SetAsideFile
  let unreadable: UnreadableRecords
  private let logger: Logger

  /// Reads the file `records`. The node must have locked its data directory before.
  /// - Parameter createdKeys: receives the keys that were created at run time.
  init(
    _ configuration: NodeConfiguration, createdKeys: KeyDirectory, secrets: SecretVault, on loop: EventLoop,
    logger: Logger
  ) throws(CommandFailure) {
    self.logger = logger
    setAside = SetAsideFile(configuration, on: loop, logger: logger)
    unreadable = UnreadableRecords(templates: catalog.templates, vault: secrets, logger: logger)
    let runnerProblems = RecordCache(.runnerProblems) { SavedProblem.list($0.body) }
    do throws(RecordsUnreadable) {
      keeper = try RecordKeeper(
        path: "\(configuration.dataDirectory)/records", author: configuration.nodeName.member,
        rules: SupervisorAPI.recordRules, on: loop, logger: logger,
        onForget: { [schedules, labels, joinTokens] in
          createdKeys.forget($0)
          schedules.runNotes.forget($0)
          labels.forget($0)
          joinTokens.forget($0)
        },
        onChange: { [catalog, schedules, labels, alerts, joinTokens, unreadable] in
          createdKeys.learn($0)
          secrets.learn($0)
          catalog.learn($0)
          schedules.learn($0, templates: catalog.templates)
          labels.remember($0)
          alerts.learn($0)
          joinTokens.learn($0)
          runnerProblems.learn($0)
          unreadable.check($0)
        })
    } catch {
      throw .failed(
        "cannot read the stored keys, schedules and runner settings in \(error.path): \(error.reason)",
        hints: [
          "restore the file, or copy it from another node",
          "if you delete it, this node lacks the keys, schedules and settings made at run time until a peer sends them",
        ])
    }
    // Without the file, or with a damaged one, the problems only start again.
    let path = "\(configuration.dataDirectory)/problems.json"
    let own = (try? FileBytes.read(path)).flatMap { SavedProblem.list($0.bytes) }
    problems = ProblemStorage(keeper, runnerProblems, path: path, own: own ?? [])
    catalog.finishLoading()
    schedules.runNotes.write(to: keeper)
  }

  /// Loads the records of a shared store, and keeps later changes there.
  /// - Throws: also if the data needs a newer release.
  func use(_ store: NodeStore) async throws(CommandFailure) {
    try Self.requireUnderstood(await keeper.records)
    guard case .postgres(let database, _) = store else {
      return await keeper.requireMajority(for: RecordKind.definitions)
    }
    let excluded = Set(RecordKind.table.keys.filter { $0.reach == .members })
    do throws(RecordsUnwritable) { try await keeper.use(database, except: excluded) } catch {
      throw .failed("cannot read the keys, schedules and runner settings from the database: \(error.reason)")
    }
    catalog.follow(keeper)
    try Self.requireUnderstood(await keeper.records)
  }

  /// Lets runners form windows once one has use for them, and no member runs the previous release.
  static func permitWindows(on registry: RunnerRegistry, _ keeper: RecordKeeper) async {
    let permit = registry.context.execution.windowPermit
    repeat {
      await permit.awaitRequest()
      if !Task.isCancelled, (try? await RecordWriter(keeper).adopts(.windows, of: registry)) == true {
        return permit.grant()
      }
    } while (try? await registry.loop.sleep(for: .seconds(5))) != nil
  }

  /// Throws if a newer release has stored something that this one would misread or erase.
  static func requireUnderstood(_ records: [Record]) throws(CommandFailure) {
    let (floor, known) = (records.protocolFloor, ClusterVersions.peerProtocols.upperBound)
    guard floor > known else { return }
    throw .usage(
      "this node's data uses a feature of a newer release: it needs protocol \(floor), and \(Program.version) has \(known)",
      hints: ["install the newer release again, or restore a backup from before the upgrade"])
  }

  /// Makes the releases that cannot share a cluster with this one refuse the data. Members that learn of it drop such
  /// peers, so the node must have joined. `RecordUpkeep` repeats a write that fails.
  func excludeOutdatedReleases() async {
    do throws(RecordsUnwritable) {
      try await keeper.raiseProtocolFloor(to: ClusterVersions.peerProtocols.lowerBound)
    } catch {
      logger.warning("cannot save the protocol floor, trying again", metadata: ["reason": "\(error.reason)"])
    }
  }

  /// Publishes a node's labels, for runner placement to match against.
  func publishLabels(of node: NodeName, _ cluster: ClusterConfiguration) async {
    await publish(LabelDirectory.body(cluster.labels(of: node)), as: LabelDirectory.kind, of: node)
  }

  /// Tells the other nodes of a configured key before it can submit. `RecordUpkeep` repeats a write that fails.
  func publishSubmitters(of keys: KeyDirectory) async {
    do throws(RecordsUnwritable) { try await keys.publishSubmitters(in: keeper) } catch {
      logger.warning("cannot save that jobs need confinement, trying again", metadata: ["reason": "\(error.reason)"])
    }
  }

  func publish(_ resources: NodeResources, of node: NodeName) async {
    await publish(Array(resources.amounts.stored.utf8), as: .nodeResources, of: node)
  }

  private func publish(_ body: [UInt8], as kind: RecordKind, of node: NodeName) async {
    let subject = Record.Subject(kind: kind, name: ExactText(node.rawValue))
    do throws(RecordsUnwritable) {
      _ = try await keeper.change(subject) { (known, _) throws(Never) in
        known?.isRemoved == false && known?.body == body ? nil : .set(body: body)
      }
    } catch {
      logger.warning("cannot save the labels or resources of this node", metadata: ["reason": "\(error.reason)"])
    }
  }
}
