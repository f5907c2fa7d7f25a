import SupervisorClient
import Synchronization
import Terminal

/// Collects the unreachable members whose data is missing from a cluster-wide response.
struct MissingMembers {
  static let oneMissing = "its data is missing", severalMissing = "their data is missing"

  private var names: [String] = []
  var isEmpty: Bool { names.isEmpty }

  init() {}
  init(names: [String]) { self.names = names }
  init(_ answer: SupervisorClient.Answer) { add(answer) }

  /// Records the response's unreachable members, without duplicates.
  mutating func add(_ answer: SupervisorClient.Answer) {
    for name in answer.unreachable where !names.contains(name) { names.append(name) }
  }

  /// - Parameters:
  ///   - one: completes "n3 cannot be reached; …".
  ///   - several: completes "n3, n4 cannot be reached; …".
  func warn(one: String = Self.oneMissing, several: String = Self.severalMissing) {
    if let text = text(one: one, several: several) { StandardStreams.error("warning: \(text)") }
  }

  private static let warnedOfIDs = Mutex<Set<[String]>>([])

  /// Warns about a submission, once for all the calls of a command.
  func warnOfUncheckedIDs() {
    guard !isEmpty, Self.warnedOfIDs.withLock({ $0.insert(names).inserted }) else { return }
    let consequence = "job ids and unique keys were not checked there"
    ProgressLine.wipeTerminal()
    warn(one: consequence, several: consequence)
  }

  /// Returns the warning as a line, or `nil` if no member is missing.
  func text(one: String = Self.oneMissing, several: String = Self.severalMissing) -> String? {
    gaps(one: one, several: several).first.map { "\($0.printable())\n" }
  }

  /// Describes what is missing, for a `Shortfall`.
  func gaps(one: String = Self.oneMissing, several: String = Self.severalMissing) -> [String] {
    names.isEmpty ? [] : ["\(names.joined(separator: ", ")) cannot be reached; \(names.count == 1 ? one : several)"]
  }
}
