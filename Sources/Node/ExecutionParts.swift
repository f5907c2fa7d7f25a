import EventLoop
import Glibc
import Logging
import NodeSettings
import Supervisor
import Terminal

/// The components that execute jobs, built from the configuration for a node or a remote worker.
package struct ExecutionParts: Sendable {
  /// The limits and base environment that apply to all jobs.
  package let settings: JobSettings
  /// The helper program that starts each job's process.
  package let launcher: Launcher
  /// The control groups that contain jobs; `nil` if they are disabled or unavailable.
  package let groups: ControlGroups?
  /// The jobs' working directories, under `work` in the given directory.
  package let workspaces: Workspaces

  /// Builds the components and checks that every configured sandbox works on this machine.
  /// - Parameters:
  ///   - instance: the random ID of this node or worker. Every job process is tagged with it, so that processes which
  ///     outlive a crash can be found and killed.
  ///   - directory: holds the jobs' workspaces; must not be shared.
  /// - Throws: `CommandFailure` if the launcher, the directory, a sandbox or required control groups are unusable.
  package init(
    _ configuration: NodeConfiguration, executors: Executors, instance: String, in directory: String,
    keptGroups: Set<String> = [], on loop: EventLoop, logger: Logger
  ) async throws {
    var settings = configuration.jobs.options
    settings.maxResultBytes = configuration.api.maxResponseBytes
    settings.instance = instance
    settings.retainedEvents = configuration.retention.events
    let inherited = processEnvironment()
    for name: VariableName in ["PATH", "HOME", "LANG", "TZ"] {
      if let value = inherited[name.rawValue] { settings.baseEnvironment[name] = value }
    }
    // The jobs of a worker that runs as a service share that copy's resources.
    for (name, value) in inherited where inherited["HERO_SERVICE"] != nil && NodeResources.isVariable(name) {
      settings.baseEnvironment[VariableName(trusted: name)] = value
    }
    if let visible = inherited["CUDA_VISIBLE_DEVICES"], settings.resources.countsGPUs {
      settings.resources = settings.resources.limited(toVisibleGPUs: visible)
      // It decides which devices the numbers stand for.
      settings.baseEnvironment["CUDA_DEVICE_ORDER"] = inherited["CUDA_DEVICE_ORDER"]
      if settings.resources.amounts != configuration.jobs.options.resources.amounts {
        logger.warning(
          "CUDA_VISIBLE_DEVICES lists fewer GPUs than jobs.resources; jobs get only these",
          metadata: ["gpus": "\(visible)"])
      }
    }
    self.settings = settings
    do throws(UnusableLauncher) { launcher = try Launcher() } catch {
      throw CommandFailure.failed("cannot use \(error)", hints: ["install it in the same directory as hero-supervisor"])
    }
    // Jobs of other users must traverse the directory to reach their workspaces; its contents stay private.
    if !executors.ofOtherUsers.isEmpty { chmod(directory, 0o711) }
    do throws(UnusableWorkDirectory) {
      workspaces = try Workspaces(at: "\(directory)/work", loop: loop, logger: logger)
    } catch {
      throw CommandFailure.usage("cannot use the workspace directory: \(error)")
    }
    try await Self.trySandboxes(of: executors, by: launcher, in: "\(directory)/work", on: loop, logger)
    // Create the control groups last, so that no later failure leaves them behind.
    groups = try await Self.controlGroups(
      configuration.jobs.controlGroups, of: instance, for: executors, sparing: keptGroups, on: loop, logger)
  }

  /// Creates the jobs' control groups if they are enabled and this process is permitted to.
  private static func controlGroups(
    _ policy: JobsConfiguration.ControlGroups, of instance: String, for executors: Executors, sparing kept: Set<String>,
    on loop: EventLoop,
    _ logger: Logger
  ) async throws -> ControlGroups? {
    let controllers = executors.controllers
    do {
      if policy == .never { throw ControlGroupsUnavailable(reason: "jobs.control_groups is false") }
      let groups = try await loop.blocking {
        try ControlGroups(instance: instance, controllers: controllers, logger: logger, sparing: kept)
      }
      logger.info("jobs are contained by cgroups", metadata: ["path": "\(groups.path)"])
      return groups
    } catch {
      guard controllers.isEmpty, policy != .always else {
        let setting =
          controllers.isEmpty ? "jobs.control_groups" : "executors.*.limits.{memory_max_bytes,cpu_max,processes_max}"
        throw CommandFailure.usage("\(setting): cannot create cgroups for jobs: \(error)")
      }
      logger.info(
        "jobs are contained by their launchers (subreapers)",
        metadata: [
          "control_groups": "\(error)",
          "except": "a job of the node's own user that kills its launcher, the node and the guard simultaneously",
        ])
      return nil
    }
  }

  /// Verifies at startup that each sandbox can be built, since a job never runs without its sandbox.
  static func trySandboxes(
    of executors: Executors, by launcher: Launcher, in directory: String, on loop: EventLoop, _ logger: Logger
  ) async throws(CommandFailure) {
    for executor in executors.sandboxed {
      let name = executor.configuration.name
      do throws(UVError) {
        try await launcher.trySandbox(of: executor, in: directory, on: loop)
      } catch {
        throw .usage(
          "executors.\(name).sandbox: cannot create a sandbox on this machine: \(error)",
          hints: [
            geteuid() == 0
              ? "root needs CAP_SYS_ADMIN, CAP_NET_ADMIN, CAP_SETPCAP and Linux 5.12; see docs/operations/sandbox.md for systemd settings"
              : "a node that is not root needs Linux 5.12, user namespaces (user.max_user_namespaces, RestrictNamespaces=no) and a /proc without masked paths (ProtectKernelTunables=no, ProtectKernelLogs=no)"
          ])
      }
      logger.info(
        "jobs of an executor run in a sandbox",
        metadata: [
          "executor": "\(name)", "network": executor.configuration.sandbox?.hasNetwork == true ? "the node's" : "none",
          "by": geteuid() == 0 ? "root" : "user namespace",
        ])
    }
  }
}
