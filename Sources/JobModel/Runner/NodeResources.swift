/// What a node has, or the part of it that one job or copy of a service holds.
package struct NodeResources: Hashable, Sendable {
  package static let maximumItems = 1024

  package var amounts: ResourceAmounts
  /// The resources whose units have names, such as GPUs. `amounts` has their counts.
  package var items: [String: [String]]
  /// Whether the configuration gives only the number of GPUs, so that their names in `items` are presumed.
  package var countsGPUs = false

  package init(_ amounts: ResourceAmounts = ResourceAmounts(), items: [String: [String]] = [:]) {
    self.amounts = amounts
    self.items = items
  }

  package var memoryBytes: Int? { amounts[ResourceAmounts.memory] > 0 ? amounts[ResourceAmounts.memory] : nil }
}
