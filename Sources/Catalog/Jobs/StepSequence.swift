import JSONRPC
import JobModel

/// The steps of a pipeline in the order in which they are written.
package struct StepSequence {
  private let steps: [(name: String, fields: JSONObject)]
  /// The `on_failure` of the steps that have none.
  private let policy: JSON?

  package init(_ steps: JSONObject, onFailure policy: JSON? = .none) {
    self.steps = steps.members.map { ($0.key, $0.value.objectValue ?? [:]) }
    self.policy = policy
  }

  /// Whether any step has `after`, `input_from` or a list's step, even an empty one.
  package var hasDependencies: Bool {
    steps.contains { $0.fields["after"] != nil || $0.fields["input_from"] != nil || $0.fields["array"]?["from"] != nil }
  }

  /// The number of steps without `always`.
  package var ordinaryCount: Int { steps.count { !Self.isAlways($0.fields) } }

  /// The steps in their order. A step starts once all earlier ones have ended, and unless it runs after failures,
  /// only if they have all completed. `always` steps follow the others.
  ///
  /// A step that runs after failures hides them from the next one. Any other fails as soon as one dependency does,
  /// while the rest may still run. So each step follows its predecessors back to the nearest of its own kind.
  package var sequential: JSONObject {
    var (ordinary, last): ([(name: String, followsFailures: Bool)], [String]) = ([], [])
    return adding { name, fields in
      if Self.isAlways(fields) {
        defer { last = [name] }
        return last
      }
      let kind = followsFailures(fields)
      defer { ordinary.append((name, kind)) }
      return ordinary[(ordinary.lastIndex { $0.followsFailures == kind } ?? 0)...].map(\.name)
    }
  }

  /// The steps that depend on one which `sequential` would run after them.
  package var forwardDependencies: [(step: String, dependency: String)] {
    let ranks = Dictionary(ranked.enumerated().map { ($1.name, $0) }) { first, _ in first }
    return ranked.enumerated().compactMap { rank, step in
      // The catalog refuses a dependency on an `always` step itself.
      let later = (try? PipelineStep(step.name, .object(step.fields)))?.dependencies.first { name in
        ranks[name].map { $0 > rank && Self.isAlways(ranked[$0].fields) == Self.isAlways(step.fields) } == true
      }
      return later.map { (step.name, $0) }
    }
  }

  /// The `always` steps that are written above a step which runs before them.
  package var postponed: [String] {
    steps[..<(steps.lastIndex { !Self.isAlways($0.fields) } ?? 0)].filter { Self.isAlways($0.fields) }.map(\.name)
  }

  /// The steps that, by their dependencies alone, could start while an earlier one runs, or after one has failed that
  /// should stop them.
  package var unordered: [String] {
    guard let graph = try? JobGraph.steps(.object(adding { _, _ in [] })) else { return [] }
    let ranks = Dictionary(ranked.enumerated().map { ($1.name, $0) }) { first, _ in first }
    var known: [Int: Guarantees] = [:]
    for step in graph {
      guard let rank = ranks[step.name] else { continue }
      let dependencies = Set(step.dependencies).compactMap { ranks[$0].flatMap { known[$0] } }
      known[rank] = Guarantees(
        rank, isArray: step.jobCount > 1, followsFailures: followsFailures(step.fields), after: dependencies)
    }
    return ranked.enumerated().filter { rank, step in
      let kept = followsFailures(step.fields) ? known[rank]?.endedAtStart : known[rank]?.completedAtStart
      return kept?.containsAll(below: rank) == false
    }.map(\.element.name)
  }

  private var ranked: [(name: String, fields: JSONObject)] {
    steps.filter { !Self.isAlways($0.fields) } + steps.filter { Self.isAlways($0.fields) }
  }

  private static func isAlways(_ fields: JSONObject) -> Bool { fields["always"] == .bool(true) }

  private func followsFailures(_ fields: JSONObject) -> Bool {
    Self.isAlways(fields) || (fields["on_failure"] ?? policy) == .string(DependencyPolicy.run.rawValue)
  }

  /// Returns the steps with further dependencies, which pass on no skip. An invalid `after` stays invalid.
  private func adding(_ dependencies: (String, JSONObject) -> [String]) -> JSONObject {
    let maySkip = steps.contains { $0.fields["if"] != nil || $0.fields["array"]?["from"] != nil }
    return JSONObject(
      members: steps.map { name, given in
        var fields = given
        let own = given["after"].map { $0.arrayValue ?? [$0] } ?? []
        let named = Set(own)
        let added = dependencies(name, given).map(JSON.string).filter { !named.contains($0) }
        if !added.isEmpty { fields["after"] = .array(own + added) }
        if maySkip, !added.isEmpty, given["skip_with"] == nil, let step = try? PipelineStep(name, .object(given)),
          !step.isAlways
        {
          fields["skip_with"] = JSON(strings: step.branch.skipWith)
        }
        return (name, .object(fields))
      })
  }
}

/// What a graph ensures about the other steps when one starts or ends.
private struct Guarantees {
  private(set) var endedAtStart = StepSet()
  private(set) var completedAtStart = StepSet()
  /// When any of its jobs ends, whether that has run or not.
  private var endedAtEnd = StepSet()
  private let rank: Int
  private let isArray: Bool

  init(_ rank: Int, isArray: Bool, followsFailures: Bool, after dependencies: [Guarantees]) {
    (self.rank, self.isArray) = (rank, isArray)
    for other in dependencies {
      endedAtStart.formUnion((followsFailures ? other.endedAtEnd : other.endedAtStart).inserting(other.rank))
      if !followsFailures { completedAtStart.formUnion(other.completedAtStart.inserting(other.rank)) }
    }
    endedAtEnd = endedAtStart
    if followsFailures { return }
    // The first job that fails ends this step.
    for other in dependencies {
      endedAtEnd.formIntersection(other.isArray ? other.endedAtEnd : other.endedAtEnd.inserting(other.rank))
    }
  }
}

/// Steps by their ranks. As bits, the sets of a pipeline with half a million dependencies take little time.
private struct StepSet {
  private var words = [UInt64](repeating: 0, count: JobGraph.maximumSteps / 64 + 1)

  func inserting(_ rank: Int) -> StepSet {
    var set = self
    set.words[rank / 64] |= 1 << UInt64(rank % 64)
    return set
  }

  func containsAll(below limit: Int) -> Bool { (0..<limit).allSatisfy { words[$0 / 64] >> UInt64($0 % 64) & 1 == 1 } }

  mutating func formUnion(_ other: StepSet) { for index in words.indices { words[index] |= other.words[index] } }
  mutating func formIntersection(_ other: StepSet) { for index in words.indices { words[index] &= other.words[index] } }
}
