import JSONRPC
import Supervisor

extension ResourceLoad {
  var json: JSON {
    var object = JSONObject()
    for name in total.names {
      object[name] = JSON.object(["total": total.json(of: name), "used": used.json(of: name)])
    }
    return .object(object)
  }

  var families: [Metrics.Family] {
    [
      Metrics.Family(
        "hero_resources", "gauge", "CPUs, bytes of memory and other resources of this node.", samples(of: total)),
      Metrics.Family("hero_resources_used", "gauge", "What its jobs and services have declared.", samples(of: used)),
    ]
  }

  private func samples(of amounts: ResourceAmounts) -> [Metrics.Sample] {
    total.names.map { name -> Metrics.Sample in ([("resource", name)], amounts.number(of: name)) }
  }
}
