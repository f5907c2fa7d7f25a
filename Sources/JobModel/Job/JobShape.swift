/// What a job asks of its node, in addition to what its runner does. Queues use it as a key, so it hashes only once.
package final class JobShape: Hashable, Sendable {
  package let resources: ResourceAmounts
  package let required: [NodeTerm]
  private let digest: Int

  /// `nil` if the job asks for nothing.
  package init?(resources: ResourceAmounts, required: [NodeTerm]) {
    if resources.isEmpty, required.isEmpty { return nil }
    self.resources = resources
    self.required = required
    digest = resources.hashValue ^ required.hashValue
  }

  package static func == (a: JobShape, b: JobShape) -> Bool {
    a === b || a.digest == b.digest && a.resources == b.resources && a.required == b.required
  }

  package func hash(into hasher: inout Hasher) { hasher.combine(digest) }

  /// Whether a node could execute such a job when it is idle.
  package func isMet(by labels: NodeLabels) -> Bool {
    resources.fits(in: labels.resources) && (required.isEmpty || required.allSatisfy { $0.isMet(by: labels) })
  }

  /// Its entries of `JobOptions.text`. They are encoded because stores search that text for `NAME=`.
  var words: [String] {
    [("resources", resources.stored), ("require", required.map(\.text).joined(separator: ","))]
      .filter { !$1.isEmpty }.map { "\($0)=\(JobOptions.encoded($1))" }
  }
}

extension JobOptions {
  package var resources: ResourceAmounts {
    get { shape?.resources ?? ResourceAmounts() }
    set { shape = JobShape(resources: newValue, required: required) }
  }

  package var required: [NodeTerm] {
    get { shape?.required ?? [] }
    set { shape = JobShape(resources: resources, required: newValue) }
  }
}
