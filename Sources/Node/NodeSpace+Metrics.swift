import Supervisor
import SupervisorAPI

extension NodeSpace {
  var families: [Metrics.Family] {
    let gauges: [(name: String, help: String, bytes: Int?)] = [
      ("hero_store_size_bytes", "The size of the store's files or tables.", store.bytes),
      ("hero_store_reusable_bytes", "Unused space within the SQLite file.", store.reusableBytes),
      ("hero_disk_free_bytes", "Free space on the node's disk.", volume?.free),
      ("hero_disk_size_bytes", "The size of the node's disk.", volume?.total),
    ]
    return gauges.compactMap { gauge in gauge.bytes.map { Metrics.Family(gauge.name, "gauge", gauge.help, Double($0)) }
    }
  }
}
