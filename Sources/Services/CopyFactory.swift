import Logging

/// Makes the copies of services on this node.
package struct CopyFactory: Sendable {
  package let execution: WorkExecution
  package let logs: ServiceLogs
  package let workerAccess: any WorkerAccess
  let allowedExecutors: @Sendable (RunnerName) -> Set<ExecutorName>?

  package init(
    execution: WorkExecution, logs: ServiceLogs, workerAccess: any WorkerAccess,
    allowedExecutors: @escaping @Sendable (RunnerName) -> Set<ExecutorName>?
  ) {
    (self.execution, self.logs, self.workerAccess, self.allowedExecutors) = (
      execution, logs, workerAccess, allowedExecutors
    )
  }

  func copy(
    _ replica: Int, of service: Service, _ definition: ServiceProgram, isExclusive: Bool,
    firstCall: CopyStatus.FirstCall = .optional, isMustCallAssumed: Bool = false, logger: Logger
  )
    -> ServiceCopy
  {
    var program = CopyProgram(service: service.name.rawValue, replica: replica, job: definition.job)
    if let release = definition.release {
      program.job = release.applied(to: definition.job)
      program.runnerVariables = release.variables.inherited(by: definition.job)
      program.failsWithoutCall = release.code != nil && !isMustCallAssumed
    }
    program.directory = definition.directory
    program.stopSignal = definition.stopSignal
    program.stopsOnlyMainProcess = definition.stopTarget == .main
    program.stopGrace = .seconds(definition.stopGraceSeconds)
    program.check = definition.check.map {
      CopyProgram.Check(
        command: $0.command, interval: .seconds($0.intervalSeconds), timeout: .seconds($0.timeoutSeconds),
        startPeriod: .seconds($0.startPeriodSeconds))
    }
    program.allowedExecutors = { [allowedExecutors, runner = service.runner] in allowedExecutors(runner) }
    program.isExclusive = isExclusive
    program.healthyAfter = service.healthyAfter
    if definition.isWorker { program.workerAccess = workerAccess }
    switch firstCall {
    // A check decides by itself, as for a web server that only submits jobs.
    case .likely where definition.check != nil, .unknown where definition.check != nil: program.firstCall = .unknown
    // The first copy of a service without code keeps the readiness that it had in earlier releases.
    case .unknown where definition.release?.code != nil: program.firstCall = .likely
    default: program.firstCall = firstCall
    }
    program.workerRunners = definition.workerRunners
    return ServiceCopy(program, execution: execution, logs: logs, logName: service.logName, logger: logger)
  }
}
