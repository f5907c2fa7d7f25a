import Cluster
import ExactText
import Gossip
import JobModel

/// A service's name: ASCII letters, digits, "_", "." and "-", starting with a letter or digit. It is safe in a path.
package struct ServiceName: Name, WireValue {
  package let rawValue: String
  package init(trusted: String) { rawValue = trusted }
  package static var maximumBytes: Int { 64 }
}

/// A program that the cluster keeps running. Only users' calls write its record.
package struct Service: Hashable, Sendable {
  package enum Nodes: String, Hashable, Sendable, CaseIterable {
    case one
    /// Every node that matches the runner's labels.
    case all
  }

  package enum RunnerStop: String, Hashable, Sendable {
    /// The service runs until its stopped runner has no job left. 0.4.0 reads this as no stop.
    case pending
    case graceful, forced
  }

  package let name: ServiceName
  /// Tells it from a deleted service of the same name.
  package var id = Int.random(in: 1..<1 << 53)
  package var nodes = Nodes.one
  /// The number of copies on each of its nodes.
  package var count = 1
  package var pin = ServicePin()
  /// Whether it may start on another node than the one that has the files in its directory. `nil` means no, unless a
  /// member would ignore that. It is `nil` for a service that has no such files to leave.
  package var failover: Bool?
  /// Whether a call has stated `strict: true`, which also replaces the copies of an earlier release. It is not stored.
  var demandsStrict = false
  /// Whether its definition has a `count`. Without one, `apply` keeps the scale. It is not stored.
  var statesCount = false
  /// How long a new copy must stay healthy before a rolling change continues.
  package var healthyAfterSeconds = 0.0
  package var healthyAfter: Duration { .seconds(healthyAfterSeconds) }
  package var current: ServiceRevision
  /// What copies run until the change to `current` reaches them. Once that is settled, only a rollback uses it.
  package var previous: ServiceRevision?
  /// The last settled revision whose program differs from that of `previous`, or without one, of `current`.
  package var earlier: ServiceRevision?
  /// Set by `service.stop`.
  package var isStopped = false
  /// Set by `stop_runner`.
  package var runnerStop: RunnerStop?
  /// When its resources last changed, in milliseconds since 1970; 0 while it has none.
  package var sizedAt: Int64 = 0

  package init(name: ServiceName, current: ServiceRevision) { (self.name, self.current) = (name, current) }

  /// A node that missed a deletion must not show the old log to the users of a new service.
  package var logName: String { Self.logName(name, id: id) }
  package static func logName(_ name: ServiceName, id: Int) -> String { "\(name)-\(id)" }

  /// Never changes.
  package var runner: RunnerName { current.program.job.runner }
  package var shouldRun: Bool { !isStopped && (runnerStop == nil || runnerStop == .pending) }
  /// Whether it is a `one` service whose node the cluster chooses.
  package var isFloating: Bool { nodes == .one && pin.node == nil }
  /// Whether it can leave a node without leaving files behind.
  package var isMovable: Bool { isFloating && current.program.directory == nil }
  /// Whether the cluster chooses its node, and a move would leave its files behind.
  package var hasLocalFiles: Bool { isFloating && !isMovable }
  /// Whether it waits for the node that has its files.
  package var staysWithFiles: Bool { hasLocalFiles && failover != true }

  /// The revision whose program a rollback restores.
  package var rollbackTarget: ServiceRevision? {
    [previous, earlier].compactMap(\.self).first { !$0.program.isSame(as: current.program) }
  }

  /// Returns the service with a new revision. One that never settled does not become `previous`, so the last good one
  /// outlasts any number of bad ones.
  package func revised(to program: ServiceProgram, isSettled: Bool, at now: Timestamp) -> Service {
    var result = self
    result.current = ServiceRevision(number: current.number + 1, program: program)
    if isSettled {
      (result.previous, result.earlier) = (current, rollbackTarget)
      result.previous?.replacedAt = now
    }
    // There is no copy to replace.
    if !shouldRun || count == 0 { (result.previous, result.earlier) = (nil, result.rollbackTarget) }
    return result
  }

  /// Like `revised`, but a return to the program of `previous` abandons an unfinished change. The copies that the change
  /// has not reached then keep running.
  package func rolledBack(to program: ServiceProgram, isSettled: Bool, at now: Timestamp) -> Service {
    var result = revised(to: program, isSettled: isSettled, at: now)
    if !isSettled, let previous, previous.program.isSame(as: program) {
      result.current = ServiceRevision(id: previous.id, number: result.current.number, program: program)
      (result.current.secrets, result.current.hasTrial) = (previous.secrets, false)
      (result.previous, result.earlier) = (nil, earlier)
    }
    return result
  }

  /// Returns the service with its share of a release; `nil` if it has that already.
  func following(_ release: Release, isSettled: Bool) -> Service? {
    var program = current.program
    program.release = release.share(of: program)
    return program.release?.id == current.program.release?.id
      ? nil : rolledBack(to: program, isSettled: isSettled, at: .now)
  }

  /// Whether it relies on a default that the previous release would ignore.
  var hasDefaults: Bool { staysWithFiles || current.program.job.hasDefaults }

  /// Returns a definition that is not stored yet, as the previous release would run it.
  var withoutDefaults: Service {
    var result = self
    result.current.program.job = current.program.job.withoutDefaults
    if staysWithFiles { result.failover = true }
    return result
  }

  /// Returns a definition that is not stored yet, with this release.
  func starting(with release: Release?) -> Service {
    var result = self
    result.current.program.release = release
    return result
  }
}

/// One version of a service's program. A restart makes a new one; scaling, stopping and starting do not.
package struct ServiceRevision: Hashable, Sendable {
  /// Random and positive. Unlike `number`, it differs between concurrent changes and after a deletion.
  package let id: Int
  /// Counts from 1, for people.
  package let number: Int
  package internal(set) var program: ServiceProgram
  /// Whether its first copy must last for a while, unless the service has a `healthy_after`. A rollback has no trial.
  package var hasTrial = true
  /// The version of each secret when its copies began, by name. It is empty in the records of earlier releases.
  var secrets: [ExactText: Int64] = [:]
  /// When it stopped being the current one; `nil` if an older release did that.
  package var replacedAt: Timestamp?

  package init(id: Int = .random(in: 1..<1 << 53), number: Int, program: ServiceProgram) {
    (self.id, self.number, self.program) = (id, number, program)
  }
}

/// All that a copy cannot change while it runs.
package struct ServiceProgram: Hashable, Sendable {
  package struct Check: Hashable, Sendable {
    /// A shell command.
    package var command: String
    package var intervalSeconds = 10.0
    package var timeoutSeconds = 5.0
    /// Failures do not count for this long after a start, unless the check has already passed.
    package var startPeriodSeconds = 30.0

    package init(command: String) { self.command = command }
  }

  /// Which processes get the stop signal.
  package enum StopTarget: String, Hashable, Sendable, CaseIterable { case all, main }

  /// The runner, executor, payload, variables, arguments and secrets. Its id is the service's name.
  package var job: Job
  /// An absolute path.
  package var directory: String?
  package var stopSignal: Int32 = 15
  package var stopTarget = StopTarget.all
  package var stopGraceSeconds = 10.0
  package var check: Check?
  /// Whether copies get an endpoint and a key for the runner's jobs.
  package var isWorker = false
  /// The further runners whose jobs that key may take and submit, sorted.
  package var workerRunners: [RunnerName] = []
  /// What each copy needs on its node.
  package var resources = ResourceAmounts()
  /// Its share of a release of its runner. It is not part of the definition, and no call names it.
  package var release: Release?

  package init(job: Job) { self.job = job }

  /// The secrets that its copies get, including those of its release.
  var secretNames: Set<String> {
    Set((release?.variables.applied(to: job) ?? job).attachments.secretEnvironment.values)
  }
}
