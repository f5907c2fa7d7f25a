/// The table of what the peer protocols added. Code asks for a feature, and never compares protocol versions.
package struct ClusterFeature: Hashable, Sendable, CustomStringConvertible {
  /// The first protocol version that has the feature.
  package let version: UInt8
  /// Completes "… is not supported by n1".
  package let description: String

  private init(_ version: UInt8, _ description: String) { (self.version, self.description) = (version, description) }

  // Release 0.2.0. Every member has these, so they are refused only while a node joins.
  package static let apply = Self(6, "apply")
  package static let attachments = Self(6, "a job with arguments, files or secrets")
  package static let clusterWorkers = Self(6, "workers \"cluster\"")
  package static let files = Self(6, "a file")
  package static let secrets = Self(6, "secret.set")

  // Release 0.3.0.
  package static let leaseHandover = Self(7, "a handover of running jobs")
  package static let activityReports = Self(7, "a report of what a node executes")
  package static let countedMasks = Self(7, "a count of masked secrets")
  package static let failureAdvice = Self(7, "a worker's advice about a failure")
  package static let fileMetadata = Self(7, "a file's time or link")
  package static let health = Self(7, "a report of a node's health")
  package static let lateRuns = Self(7, "late_after_seconds")
  package static let oldRemovals = Self(7, "an exchange of old removals")
  package static let isolationReports = Self(7, "a report of job isolation")
  package static let problemList = Self(7, "the list of problems")
  package static let services = Self(7, "a service")
  package static let storedWebhooks = Self(7, "a stored webhook")
  package static let keyedLinks = Self(7, "proof of the cluster key beside a certificate")
  package static let storeSizes = Self(7, "a report of disk space")
  package static let templates = Self(7, "a template")
  package static let resources = Self(7, "a request for resources")

  // Release 0.4.0.
  package static let retryTimeout = Self(8, "a retry with a timeout")
  package static let runnerDefaults = Self(8, "a default for new runners")
  package static let restartInPlace = Self(8, "a restart in place")
  package static let outputTimes = Self(8, "the times of a job's output")
  package static let runNotes = Self(8, "a note about a run")
  package static let slowRuns = Self(8, "warn_after_seconds")
  package static let stepRules = Self(8, "a job with strict, always or allow_failure")
  package static let jobNeeds = Self(8, "a job's resources, require or directory")
  package static let sizeCeilings = Self(8, "max_resources")
  package static let storeMove = Self(8, "a move of the store")
  package static let serviceControls = Self(8, "a service's node, stop_target or healthy_after")
  package static let webhookRelay = Self(8, "a webhook message for a peer")
  package static let workerRunners = Self(8, "worker_runners")
  package static let fencedOrders = Self(8, "an end of job leases with the node lease")

  // Release 0.6.0.
  package static let earlyTakeover = Self(9, "a takeover of runners before their owner's lease ends")
  package static let arrivals = Self(9, "a report of jobs in transit")
  package static let leaseOfMove = Self(9, "a node lease for a move of the store")
  package static let waitFor = Self(9, "a job with wait_for")
  package static let leftovers = Self(9, "a report of leftover processes")
  /// Never require it, since that would end the way back to 0.5.0.
  package static let placementOverrides = Self(9, "a service's move away from its runner")
  package static let workerTracking = Self(9, "a report about a worker service")
  package static let releases = Self(9, "a runner's code, env or secret_env")
}

extension MemberProfile {
  package func supports(_ feature: ClusterFeature) -> Bool { protocols.upperBound >= feature.version }
}

extension Member {
  package func supports(_ feature: ClusterFeature) -> Bool { profile.supports(feature) }
}
