import Cluster
import ExactText

/// The runners whose jobs a call's API key may see and change.
///
/// The scope travels with the call and is checked on the node that executes it. An earlier check would not suffice: IDs
/// are unique only within one store, so on that node the ID may name a job of another runner.
public struct JobScope: Hashable, Sendable, WireValue {
  /// `nil` for the jobs of all runners.
  private let runners: Set<RunnerName>?
  /// The templates whose runs are included, whatever their runners.
  private var templates: Set<ExactText> = []

  /// The unrestricted scope.
  public static let all = JobScope(runners: nil)

  /// Creates a scope limited to these runners; `nil` allows all.
  public init(runners: Set<RunnerName>?) { self.runners = runners }

  /// Creates a scope limited to the runs of these templates.
  package init(runsOf templates: Set<ExactText>) {
    runners = []
    self.templates = templates
  }

  package func includes(_ job: Job) -> Bool {
    guard let runners, !runners.contains(job.runner) else { return true }
    return job.runMark.map { templates.contains($0.template) } ?? false
  }

  /// - Throws: `outOfScope` unless the scope includes the job.
  package func check(_ job: Job) throws(SupervisorError) {
    if !includes(job) { throw .outOfScope(job.id) }
  }

  /// Precedes a template in the list of names. No runner's name has it, so a node without templates refuses the call.
  private static let templateTag = "\u{1}"

  public func encode(into writer: inout WireWriter) {
    let tagged: [String] = templates.sorted().map { Self.templateTag + $0.rawValue }
    let names: [String]? = runners.map { tagged + $0.sorted().map(\.rawValue) }
    writer.add(names)
  }

  public init(from reader: inout WireReader) throws(MalformedWire) {
    let names = try reader.value([String]?.self)
    var allowed: Set<RunnerName> = []
    for name in names ?? [] {
      if name.utf8.starts(with: Self.templateTag.utf8) {
        templates.insert(ExactText(String(decoding: name.utf8.dropFirst(), as: UTF8.self)))
      } else {
        do { allowed.insert(try RunnerName(name)) } catch { throw MalformedWire("a name \(error.reason)") }
      }
    }
    runners = names == nil ? nil : allowed
  }
}
