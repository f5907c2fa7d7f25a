/// The sizes that a runner's jobs may have.
package struct SizeLimits: Sendable {
  private let floor: ResourceAmounts
  /// Empty if any size is allowed.
  package let ceiling: ResourceAmounts

  package init(resources: ResourceAmounts, maxResources: ResourceAmounts) {
    (floor, ceiling) = (resources, resources.union(maxResources))
  }

  /// What a job holds on its node; `nil` if it asks for too much.
  package func size(of shape: JobShape?) -> ResourceAmounts? {
    guard let shape else { return floor }
    return ceiling.isEmpty || shape.resources.fits(in: ceiling) ? floor.union(shape.resources) : nil
  }
}

extension RunnerSettings {
  package var sizeLimits: SizeLimits { SizeLimits(resources: resources, maxResources: maxResources) }

  /// Explains why the runner takes no job of a shape. The cause continues the name of the job's field.
  package func refusal(of shape: JobShape) -> (field: String, cause: String, remedy: String)? {
    let excess = sizeLimits.size(of: shape) == nil ? shape.resources.exceeding(sizeLimits.ceiling) : nil
    if workers == .cluster, excess == nil { return nil }
    let options = [workers == .cluster ? nil : "--workers cluster", excess?.options("--max-resource")]
    let isPlain = JobOptions.encoded(name.rawValue) == name.rawValue
    let word =
      isPlain
      ? name.rawValue : "'\(name.rawValue.fields(separatedBy: "'", keepingEmpty: true).joined(separator: #"'\''"#))'"
    let command = "hero-supervisor runner set \(word)"
    let remedy = "`\(command) \(options.compactMap(\.self).joined(separator: " "))` allows it"
    guard let excess else {
      let cause = "cannot be used on runner \(name), whose workers are \"\(workers.rawValue)\""
      return (shape.resources.isEmpty ? "require" : "resources", cause, remedy)
    }
    let limit = sizeLimits.ceiling.text(of: excess.names)
    return ("resources", "must be at most \(limit) on runner \(name), not \(excess)", remedy)
  }
}
