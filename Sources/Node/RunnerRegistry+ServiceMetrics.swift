import Supervisor
import SupervisorAPI

extension RunnerRegistry {
  /// The metrics of this node's copies; empty without services.
  func serviceFamilies() async -> [Metrics.Family] {
    let (copies, dropped) = await services.localServices()
    if dropped.isEmpty { return [] }
    func labels(_ copy: CopyReport) -> Metrics.Labels {
      [("service", copy.service.rawValue), ("node", copy.node.rawValue), ("replica", String(copy.replica))]
    }
    var states: [Metrics.Sample] = []
    var uptimes: [Metrics.Sample] = []
    var restarts: [Metrics.Sample] = []
    var memory: [Metrics.Sample] = []
    for copy in copies {
      states.append((labels(copy) + [("state", copy.state.rawValue)], 1))
      uptimes.append((labels(copy), copy.uptimeSeconds ?? 0))
      restarts.append((labels(copy), Double(copy.restarts)))
      memory.append((labels(copy), Double(copy.memoryBytes ?? 0)))
    }
    let losses = dropped.map { entry -> Metrics.Sample in ([("service", entry.service.rawValue)], Double(entry.bytes)) }
    return [
      Metrics.Family("hero_service_state", "gauge", "1 for the state of each copy on this node.", states),
      Metrics.Family("hero_service_uptime_seconds", "gauge", "The age of a copy's process.", uptimes),
      Metrics.Family("hero_service_restarts_total", "counter", "Automatic restarts of a copy.", restarts),
      Metrics.Family("hero_service_memory_bytes", "gauge", "The memory of a copy's processes.", memory),
      Metrics.Family("hero_service_log_dropped_bytes_total", "counter", "Output that could not be written.", losses),
    ]
  }
}
