extension RunnerOverrides {
  /// What a runner asks of the node that owns it.
  package func demandOnOwner(configured settings: RunnerSettings?) -> NodeDemand {
    var demand = settings?.nodes ?? NodeDemand()
    // The labels of a cluster runner select the nodes that execute its jobs. Its owner needs none of them.
    let isClustered = (workers ?? settings?.workers) == .cluster
    demand.required = isClustered ? [] : required ?? demand.required
    demand.preferred = preferred ?? demand.preferred
    if !isClustered, (workers ?? settings?.workers) != .remote {
      demand.size = resources ?? settings?.resources ?? ResourceAmounts()
    }
    return demand
  }
}
