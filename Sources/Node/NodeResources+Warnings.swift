import Glibc
import Logging
import Supervisor

extension NodeResources {
  /// The control devices of NVIDIA, AMD and WSL, and the first render node of any other driver.
  private static let gpuDevices = ["/dev/nvidiactl", "/dev/kfd", "/dev/dxg", "/dev/dri/renderD128"]

  /// Logs what the node has, and what keeps jobs from using it.
  func log(to logger: Logger, executors: Executors, groups: ControlGroups?) {
    let obstacle = groups?.memoryObstacle ?? "jobs have no cgroups"
    let memory = groups?.enforcesMemory == true ? "enforced" : "only counted: \(obstacle)"
    logger.info("resources for jobs", metadata: ["resources": "\(amounts)", "declared_memory": "\(memory)"])
    guard amounts[ResourceAmounts.gpus] > 0 else { return }
    if !Self.gpuDevices.contains(where: { access($0, R_OK | W_OK) == 0 }) {
      logger.warning(
        "jobs.resources has gpus, but no GPU device is accessible; under systemd, install the drop-in devices.conf")
    }
    for executor in executors.sandboxed {
      logger.warning(
        "a sandbox hides the GPU devices; use another executor for GPU jobs",
        metadata: ["executor": "\(executor.configuration.name)"])
    }
  }
}
