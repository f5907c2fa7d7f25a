/// What the release in development adds to the peer protocol. Code asks for a feature, and never compares versions.
///
/// Each is a constant of this type. Starting the next version deletes them all, since every member then has them.
package struct ClusterFeature: Hashable, Sendable, CustomStringConvertible {
  /// The first protocol version that has the feature.
  package let version: UInt8
  /// Completes "… is not supported by n1".
  package let description: String

  package init(_ version: UInt8, _ description: String) { (self.version, self.description) = (version, description) }

  /// The defaults that are written into new jobs and definitions, and that 0.6.0 would ignore.
  package static let newDefaults = ClusterFeature(10, "the set of defaults of 0.7.0")
  /// A receiver can decline single jobs of a transfer.
  package static let declinedOffers = ClusterFeature(10, "leaving a job behind in a transfer")
  /// Lifelines, and the call that lists the leases in a node's spool.
  package static let lifelines = ClusterFeature(10, "the proof of a crash")
  /// Voters, their node leases, and the lists of each other's names.
  package static let majority = ClusterFeature(10, "acting with a majority")
  /// The stored plans of deployments, their locks and history, and the fields `install` and `links` of code.
  package static let deployments = ClusterFeature(10, "deploying code")
  /// Jobs that share a slot, and the calls that report and lease lists of them.
  package static let windows = ClusterFeature(10, "running short jobs in windows")
  /// Conditions, skipped jobs, arrays from a list, and templates in which a job has over 1,000 dependencies.
  package static let branches = ClusterFeature(10, "a pipeline with if, array.from or over 1,000 dependencies")
  package static let backfills = ClusterFeature(10, "a backfill")
}

extension MemberProfile {
  package func supports(_ feature: ClusterFeature) -> Bool { protocols.upperBound >= feature.version }
}

extension Member {
  package func supports(_ feature: ClusterFeature) -> Bool { profile.supports(feature) }
}
