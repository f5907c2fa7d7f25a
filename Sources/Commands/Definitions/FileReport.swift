import ExactText
import Supervisor
import Terminal

/// The errors of one YAML file, and where each of the API's fields was written in it.
final class FileReport {
  struct Place {
    /// With the keys as they were written, such as `schedules.backup.every`.
    let path: String
    let line: Int?
  }

  let name: String
  private var places: [ExactText: Place] = [:]
  private var lists: Set<ExactText> = []
  private var errors: [(line: Int, text: String)] = []
  private var seen: Set<ExactText> = []
  /// Follow the errors, if there are any.
  var hints: [String] = []
  /// The paths that `env_file` has named.
  var envFiles: [String] = []

  /// False for JSON, which programs write, and in which text cannot be tagged as meant literally.
  var hasTags = true

  private static let maximumShown = 100

  init(name: String) { self.name = name }

  var isEmpty: Bool { errors.isEmpty }

  /// Leaves out the warnings about text that such a file can only have with a tag.
  func unanswered(_ warnings: [String]) -> [String] {
    hasTags ? warnings.filter { !ForeignExpression.isExplained(by: $0) } : warnings
  }

  func note(_ field: String, at place: Place) { places[ExactText(field)] = place }

  /// Whether a field has a key of its own, unlike the `retry_on` that `retries` implies.
  func isWritten(_ field: String) -> Bool { places[ExactText(field)] != nil }

  /// Records that steps are written as a list, which has an order, unlike a mapping.
  func note(list field: String) { lists.insert(ExactText(field)) }
  func isList(_ field: String) -> Bool { lists.contains(ExactText(field)) }

  /// Returns where a field, such as `schedules[0].every_seconds`, or the nearest one around it was written.
  func place(of field: String) -> Place {
    let bytes = Array(field.utf8)
    let ends = [bytes.count] + bytes.indices.reversed().filter { ".[".utf8.contains(bytes[$0]) }
    for end in ends {
      guard let known = places[ExactText(String(decoding: bytes[..<end], as: UTF8.self))] else { continue }
      return Place(path: known.path + String(decoding: bytes[end...], as: UTF8.self), line: known.line)
    }
    return Place(path: field, line: nil)
  }

  /// - Parameter remark: continues the field's name, usually with a colon.
  func describe(_ field: String, _ remark: String) -> String { describe(place(of: field), remark) }

  private func describe(_ place: Place, _ remark: String) -> String {
    "\(name): \(place.path)\(remark)\(place.line.map { " (line \($0))" } ?? "")"
  }

  /// Keeps only the first error about a place, because a later one is usually its consequence.
  func add(_ place: Place, _ remark: String) {
    if seen.insert(ExactText(place.path)).inserted { errors.append((place.line ?? 0, describe(place, remark))) }
  }

  /// Adds errors about a field that are independent of each other.
  func add(_ field: String, all remarks: [String]) {
    let place = place(of: field)
    errors += remarks.map { (place.line ?? 0, describe(place, $0)) }
  }

  /// Drops later errors about a place.
  func dismiss(_ path: String) { seen.insert(ExactText(path)) }

  func add(_ field: String, _ remark: String) { add(place(of: field), remark) }

  func add(_ field: String, _ failure: CommandFailure) {
    add(field, ": \(failure.message)")
    hints += failure.hints.filter { !hints.contains($0) }
  }

  /// Throws the errors of these files together, if they have any.
  static func requireValid(_ reports: [FileReport]) throws(CommandFailure) {
    let lines = reports.flatMap { $0.errors.sorted { $0.line < $1.line }.map(\.text) }
    guard let first = lines.first else { return }
    let hints = reports.flatMap { $0.isEmpty ? [] : $0.hints }
    if lines.count == 1 { throw .usage(first, hints: hints) }
    let rest = lines.count > maximumShown ? ["and \(lines.count - maximumShown) more"] : []
    throw .usage("\(lines.count) errors", hints: Array(lines.prefix(maximumShown)) + rest + hints)
  }
}
