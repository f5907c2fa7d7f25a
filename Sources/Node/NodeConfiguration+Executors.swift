import Logging
import NodeSettings
import Supervisor
import Terminal

extension NodeConfiguration {
  /// The built-in executors and those of the configuration.
  /// - Parameter hiddenPaths: what confined jobs may not use, if that differs from `privatePaths`.
  package func makeExecutors(_ logger: Logger, hiding hiddenPaths: [String]? = nil) throws(CommandFailure) -> Executors
  {
    let environment = processEnvironment()
    let executors: Executors
    do throws(InvalidExecutor) {
      executors = try Executors(
        self.executors, searchPath: environment["PATH"] ?? "/usr/local/bin:/usr/bin:/bin", privatePaths: privatePaths,
        confines: jobs.confines, hiding: (hiddenPaths ?? privatePaths) + Self.credentialsOfUser(environment))
    } catch {
      throw .usage("executors.\(error.executor): \(error.reason)")
    }
    func list(_ names: [ExecutorName]) -> Logger.MetadataValue {
      .string(names.map(\.rawValue).joined(separator: ", "))
    }
    if !executors.withheld.isEmpty {
      logger.notice(
        "built-in executors are disabled except for runners that name them, since their jobs would run as the node's own user",
        metadata: ["disabled": list(executors.withheld), "isolating": list(executors.isolating)])
    }
    let confined = executors.names(isolatedAs: .ofConfinement)
    if !confined.isEmpty {
      if let obstacle = Confinement.obstacle { throw .usage("jobs.confine: cannot confine jobs: \(obstacle)") }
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
    if jobs.confines, !exempt.isEmpty {
      logger.warning(
        "jobs of executors with \"confine\": false can read the keys", metadata: ["executors": list(exempt)])
    }
    return executors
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
