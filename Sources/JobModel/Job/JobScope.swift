import Cluster

/// The runners whose jobs a call's API key may see and change.
///
/// The scope travels with the call and is checked on the node that executes it. An earlier check would not suffice: IDs
/// are unique only within one store, so on that node the ID may name a job of another runner.
public struct JobScope: Hashable, Sendable, WireValue {
  /// `nil` for the jobs of all runners.
  private let runners: Set<RunnerName>?

  /// The unrestricted scope.
  public static let all = JobScope(runners: nil)

  /// Creates a scope limited to these runners; `nil` allows all.
  public init(runners: Set<RunnerName>?) { self.runners = runners }

  /// - Throws: `outOfScope` unless the scope includes the job's runner.
  package func check(_ job: Job) throws(SupervisorError) {
    if let runners, !runners.contains(job.runner) { throw .outOfScope(job.id) }
  }

  public func encode(into writer: inout WireWriter) { writer.add(runners.map { $0.sorted() }) }
  public init(from reader: inout WireReader) throws(MalformedWire) {
    runners = try reader.value([RunnerName]?.self).map { Set($0) }
  }
}
