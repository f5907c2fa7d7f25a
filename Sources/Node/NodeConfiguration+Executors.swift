import Logging
import NodeSettings
import Supervisor
import Terminal

extension NodeConfiguration {
  /// The built-in executors and those of the configuration.
  /// - Parameter hiddenPaths: what confined jobs may not use, if that differs from `privatePaths`.
  package func makeExecutors(_ logger: Logger, hiding hiddenPaths: [String]? = nil) throws(CommandFailure) -> Executors
  {
    let hidden = (hiddenPaths ?? privatePaths) + Self.credentialsOfUser(processEnvironment())
    var executors = try resolve(self.executors, confines: jobs.confines == true, hiding: hidden)
    if !executors.withheld.isEmpty {
      logger.notice(
        "built-in executors are disabled except for runners that name them, since their jobs would run as the node's own user",
        metadata: ["disabled": Self.list(executors.withheld), "isolating": Self.list(executors.isolating)])
    }
    if !executors.names(isolatedAs: .ofConfinement).isEmpty, let obstacle = Confinement.obstacle {
      throw .usage("jobs.confine: cannot confine jobs: \(obstacle)")
    }
    Self.logConfinement(of: executors, isDefault: jobs.confines == true, to: logger)
    if jobs.confines == nil { executors.automatic = try automaticConfinement(of: executors, hiding: hidden, logger) }
    return executors
  }

  private func resolve(_ configured: [ExecutorConfiguration], confines: Bool, hiding hidden: [String])
    throws(CommandFailure) -> Executors
  {
    do throws(InvalidExecutor) {
      return try Executors(
        configured, searchPath: processEnvironment()["PATH"] ?? "/usr/local/bin:/usr/bin:/bin",
        privatePaths: privatePaths, confines: confines, hiding: hidden)
    } catch {
      throw .usage("executors.\(error.executor): \(error.reason)")
    }
  }

  /// What `jobs.confine: true` would refuse at the start is only an obstacle here, since no key may ever need it.
  private func automaticConfinement(of plain: Executors, hiding hidden: [String], _ logger: Logger)
    throws(CommandFailure) -> AutomaticConfinement
  {
    let unusable = Set(plain.withheld).subtracting(runners.flatMap { $0.executors ?? [] })
    var names = Set(plain.names(isolatedAs: .unconfined)).subtracting(unusable)
    var (configured, obstacles) = (executors, [String]())
    for (index, executor) in executors.enumerated() where names.contains(executor.name) {
      guard executor.confines != nil || executor.allowsNewPrivileges == true else { continue }
      names.remove(executor.name)
      configured[index].confines = false
      guard executor.confines == nil else { continue }
      obstacles.append(
        "executors.\(executor.name) has allow_new_privileges; remove that, or exempt it with \"confine\": false")
    }
    let lack = Confinement.obstacle
    if !names.isEmpty, let lack { obstacles.append(lack) }
    let confined = lack == nil ? try resolve(configured, confines: true, hiding: hidden) : nil
    return AutomaticConfinement(of: names, confined: confined, obstacles: obstacles) { [obstacles] in
      if let confined { Self.logConfinement(of: confined, isDefault: true, to: logger) }
      for obstacle in obstacles {
        logger.warning("jobs can gain an admin's rights", metadata: ["reason": "\(obstacle)"])
      }
    }
  }

  /// - Parameter isDefault: whether executors are confined unless they are exempt.
  private static func logConfinement(of executors: Executors, isDefault: Bool, to logger: Logger) {
    let confined = executors.names(isolatedAs: .ofConfinement)
    if !confined.isEmpty {
      logger.info("jobs are confined", metadata: ["executors": list(confined)])
      if Isolation.ofConfinement == .confinedRoot {
        logger.warning("confinement does not contain jobs that run as root")
      }
      if let path = executors.privatePathInEtc {
        logger.warning(
          "a private file is below /etc, so running services lose access to files that are replaced there, such as /etc/hosts; move it to the data directory",
          metadata: ["path": "\(path)"])
      }
    }
    let exempt = executors.names(isolatedAs: .unconfined)
    if isDefault, !exempt.isEmpty {
      logger.warning(
        "jobs of executors with \"confine\": false can read the keys", metadata: ["executors": list(exempt)])
    }
  }

  private static func list(_ names: [ExecutorName]) -> Logger.MetadataValue {
    .string(names.map(\.rawValue).joined(separator: ", "))
  }

  /// The user's existing client profiles, default data directory and PostgreSQL credentials.
  private static func credentialsOfUser(_ environment: [String: String]) -> [String] {
    let home = environment["HOME"]
    let paths = [
      ClientProfiles.directory(environment), DataDirectory.standard(environment: environment),
      environment["PGPASSFILE"] ?? home.map { "\($0)/.pgpass" },
      environment["PGSSLKEY"] ?? home.map { "\($0)/.postgresql" },
      environment["PGSERVICEFILE"] ?? home.map { "\($0)/.pg_service.conf" },
    ]
    return paths.compactMap(\.self).filter(DataDirectory.exists).map(DataDirectory.absolute)
  }
}
