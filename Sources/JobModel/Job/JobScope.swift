import ExactText
import Wire

/// The runners whose jobs a call's API key may see and change.
///
/// The scope travels with the call and is checked on the node that executes it. An earlier check would not suffice: IDs
/// are unique only within one store, so on that node the ID may name a job of another runner.
public struct JobScope: Hashable, Sendable, WireValue {
  /// `nil` for the jobs of all runners.
  private let runners: Set<RunnerName>?
  /// The templates whose runs are included, whatever their runners, each with the lowest generation that counts.
  private var templates: [ExactText: Int64] = [:]

  /// The unrestricted scope.
  public static let all = JobScope(runners: nil)

  /// Creates a scope limited to these runners; `nil` allows all.
  public init(runners: Set<RunnerName>?) { self.runners = runners }

  /// Creates a scope limited to the runs of these templates.
  package init(runsOf templates: [ExactText: Int64]) {
    runners = []
    self.templates = templates
  }

  package func includes(_ job: Job) -> Bool {
    guard let runners, !runners.contains(job.runner) else { return true }
    guard let mark = job.runMark, let generation = templates[mark.template] else { return false }
    return mark.generation >= generation
  }

  /// Whether it includes all jobs of a runner.
  package func includes(runner: RunnerName) -> Bool { runners?.contains(runner) ?? true }

  /// - Throws: `outOfScope` unless the scope includes the job.
  package func check(_ job: Job) throws(SupervisorError) {
    if !includes(job) { throw .outOfScope(job.id) }
  }

  /// Precedes a template in the list of names. No runner's name has it, so a node without templates refuses the call.
  private static let templateTag = "\u{1}"
  /// Precedes the generation in a second entry for a template, which 0.3.0 takes for a template without runs.
  private static let generationTag: Unicode.Scalar = "\u{2}"

  public func encode(into writer: inout WireWriter) {
    let tagged: [String] = templates.sorted { $0.key < $1.key }.flatMap { name, generation -> [String] in
      let entry = Self.templateTag + name.rawValue
      return generation == 0 ? [entry] : [entry, "\(entry)\(Self.generationTag)\(generation)"]
    }
    let names: [String]? = runners.map { tagged + $0.sorted().map(\.rawValue) }
    writer.add(names)
  }

  public init(from reader: inout WireReader) throws(MalformedWire) {
    let names = try reader.value([String]?.self)
    var allowed: Set<RunnerName> = []
    for name in names ?? [] {
      if name.utf8.starts(with: Self.templateTag.utf8) {
        let entry = String(decoding: name.utf8.dropFirst(), as: UTF8.self)
        let parts = entry.fields(separatedBy: Self.generationTag, maxSplits: 1, keepingEmpty: true)
        let generation = parts.count == 2 ? Int64(parts[1]) ?? .max : 0
        templates[ExactText(parts[0])] = max(generation, templates[ExactText(parts[0])] ?? 0)
      } else {
        do { allowed.insert(try RunnerName(name)) } catch { throw MalformedWire("a name \(error.reason)") }
      }
    }
    runners = names == nil ? nil : allowed
  }
}
