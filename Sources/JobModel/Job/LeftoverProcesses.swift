import ExactText
import JSON
import Wire

/// The processes that were killed because they outlived the successful main process of an attempt.
package struct LeftoverProcesses: Hashable, Sendable {
  package static let maximumNames = 6
  /// Linux keeps 15 bytes of a name, and each invalid one becomes three.
  private static let maximumNameBytes = 45
  /// Leaves room for the rest of `note` in a history's reason.
  private static let maximumListBytes = 160

  package let count: Int
  /// Some of their names, without characters that are invisible or act on a terminal.
  private let names: [String]

  /// Fails if there are none.
  package init?(count: Int, names: [String]) {
    guard count > 0 else { return nil }
    self.count = count
    self.names = names.prefix(Self.maximumNames).filter { !$0.isEmpty }.map { name -> String in
      let scalars = name.shortened(toBytes: Self.maximumNameBytes).unicodeScalars
      return scalars.map { $0.properties.isGraphemeBase ? String($0) : "?" }.joined()
    }
  }

  /// For the job's standard error and its history.
  package var note: String { describe("that the command left running", "set wait_for to all to wait for") }

  /// The error of a job whose processes have not ended within their grace period.
  package var failure: String {
    describe("still running 10 s after the command ended", "add `wait`, or set wait_for to all to wait for")
  }

  private func describe(_ state: String, _ remedy: String) -> String {
    // A full list may be incomplete.
    var shown = names
    if shown.count == Self.maximumNames { shown[shown.count - 1] = "…" }
    let list = names.isEmpty ? "" : " (\(shown.joined(separator: ", ").shortened(toBytes: Self.maximumListBytes)))"
    let (processes, pronoun) = count == 1 ? ("1 process", "it") : ("\(count) processes", "them")
    return "killed \(processes) \(state)\(list); \(remedy) \(pronoun), or to main if this is intended"
  }

  package var json: JSON { ["count": .int(Int64(count)), "names": .array(names.map { .string($0) })] }
}

extension LeftoverProcesses: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(count)
    writer.add(names)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    guard let leftovers = Self(count: try reader.value(), names: try reader.value()) else {
      throw MalformedWire("no leftover processes")
    }
    self = leftovers
  }
}

extension AttemptReport {
  package var leftovers: LeftoverProcesses? {
    get { usage?.leftovers }
    set { usage = ResourceUsage(usage, leftovers: newValue) }
  }
}
