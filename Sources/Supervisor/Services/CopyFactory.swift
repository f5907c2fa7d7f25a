/// Makes the copies of services on this node.
struct CopyFactory: Sendable {
  let execution: WorkExecution
  let logs: ServiceLogs
  let workerAccess: any WorkerAccess

  func copy(_ replica: Int, of service: Service, _ definition: ServiceProgram, isExclusive: Bool) -> ServiceCopy {
    var program = CopyProgram(service: service.name.rawValue, replica: replica, job: definition.job)
    program.directory = definition.directory
    program.stopSignal = definition.stopSignal
    program.stopGrace = .seconds(definition.stopGraceSeconds)
    program.check = definition.check.map {
      CopyProgram.Check(
        command: $0.command, interval: .seconds($0.intervalSeconds), timeout: .seconds($0.timeoutSeconds),
        startPeriod: .seconds($0.startPeriodSeconds))
    }
    program.isExclusive = isExclusive
    if definition.isWorker { program.workerAccess = workerAccess }
    return ServiceCopy(program, execution: execution, logs: logs, logName: service.logName)
  }
}
