import ExactText

/// What a node or worker must support to run a job.
package struct JobFeatures: OptionSet, Hashable, Sendable {
  package let rawValue: UInt8

  package init(rawValue: UInt8) { self.rawValue = rawValue }

  package static let arguments = JobFeatures(rawValue: 1)
  /// Standard input, inputs, artifacts and the results of other jobs.
  package static let files = JobFeatures(rawValue: 2)
  package static let secrets = JobFeatures(rawValue: 4)
  package static let directory = JobFeatures(rawValue: 16)
  package static let strict = JobFeatures(rawValue: 32)
  /// `WaitFor.all`.
  package static let waitForAll = JobFeatures(rawValue: 64)
  package static let all: JobFeatures = [.arguments, .files, .secrets, .directory, .strict, .waitForAll]
  /// What a job may use although its executor starts no process.
  package static let withoutProcess: JobFeatures = [.secrets, .waitForAll]

  private static let named: [(name: String, feature: JobFeatures)] = [
    ("args", .arguments), ("files", .files), ("secrets", .secrets), ("directory", .directory), ("strict", .strict),
    ("wait_for", .waitForAll),
  ]

  /// Ignores the names that only a newer version knows.
  package init(names: [String]) { self.init(Self.named.filter { names.containsExactly($0.name) }.map(\.feature)) }

  /// The names in the API.
  package var names: [String] { Self.named.filter { contains($0.feature) }.map(\.name) }
}

extension Job {
  package var features: JobFeatures { options?.features ?? [] }
}

extension JobOptions {
  package var features: JobFeatures {
    var features: JobFeatures = rules.isStrict ? .strict : []
    if directory != nil { features.insert(.directory) }
    if waitFor == .all { features.insert(.waitForAll) }
    guard let given = rareAttachments.value else { return features }
    if !given.arguments.isEmpty { features.insert(.arguments) }
    if given.hasInputs || !given.artifacts.isEmpty { features.insert(.files) }
    if !given.secretEnvironment.isEmpty { features.insert(.secrets) }
    return features
  }
}
