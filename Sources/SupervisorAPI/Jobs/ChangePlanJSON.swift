import EventLoop
import JSONRPC
import Supervisor
import Synchronization

extension ChangePlan {
  /// The most ids that a note lists.
  private static let maximumNoted = 1000

  /// How many elements of a list are encoded at a time.
  private static let pageSize = 1000

  /// Returns the result of a call in pages. A plan can exceed any limit on a response, and would hold up the loop.
  func pieces(listsEntries: Bool, on loop: EventLoop) -> Answer.Pieces {
    var pages: [@Sendable () -> [UInt8]] = []
    func add(_ text: String) { pages.append { Array(text.utf8) } }
    func add<Element: Sendable>(_ start: String, _ elements: [Element], _ encode: @escaping @Sendable (Element) -> JSON)
    {
      add("\(start):[")
      for first in stride(from: 0, to: elements.count, by: Self.pageSize) {
        pages.append {
          var bytes: [UInt8] = []
          for index in first..<min(first + Self.pageSize, elements.count) {
            if index > 0 { bytes.append(UInt8(ascii: ",")) }
            encode(elements[index]).write(into: &bytes)
          }
          return bytes
        }
      }
      add("]")
    }
    add(#"{"ids""#, listing) { .string($0.rawValue) }
    add(#","refused""#, refused) { .outcome($0.id, JSONRPCError($0.error)) }
    add(#","more":\#(hasMore)"#)
    if listsEntries { add(#","plan""#, entries) { Self.encode($0) } }
    if !notes.isEmpty { add(#","notes""#, notes) { Self.encode($0) } }
    if !unreachable.isEmpty { add(#","unreachable""#, unreachable.sorted()) { .string($0.rawValue) } }
    add("}")
    let next = Atomic(0)
    return { [pages] in
      let index = next.add(1, ordering: .relaxed).oldValue
      guard index < pages.count else { return nil }
      let page = pages[index]()
      if page.count > Self.pageSize { await loop.yieldToIO() }
      return page
    }
  }

  private static func encode(_ entry: Entry) -> JSON {
    var object: JSONObject = ["id": .string(entry.id.rawValue)]
    if let runner = entry.runner { object["runner"] = .string(runner.rawValue) }
    if let status = entry.status { object["status"] = .string(status.rawValue) }
    object["stage"] = .int(Int64(entry.stage))
    if let run = entry.run { object["run"] = .string(run.rawValue) }
    return .object(object)
  }

  private static func encode(_ note: ChangeNote) -> JSON {
    var object: JSONObject = [
      "kind": .string(note.kind.rawValue), "message": .string(note.message), "count": .int(Int64(note.ids.count)),
      "ids": JSON(strings: note.ids.prefix(maximumNoted).map(\.rawValue)),
    ]
    if !note.retry.isEmpty { object["retry"] = JSON(strings: note.retry.prefix(maximumNoted).map(\.rawValue)) }
    return .object(object)
  }
}

extension Params {
  /// Parses `plan`: entries of a dry run, which the caller has confirmed.
  func confirmedPlan() throws(JSONRPCError) -> ChangePlan {
    var plan = ChangePlan()
    var seen: Set<JobID> = []
    for (index, element) in try elements("plan", atMost: SupervisorAPI.maximumBulkJobs).enumerated() {
      guard let object = element.objectValue else {
        throw invalid("plan[\(index)]", expected: "an entry of a dry run's plan", got: element)
      }
      let fields = Params(object, path: field("plan[\(index)]"))
      try fields.refuseOthers(than: ["id", "runner", "status", "stage", "run"])
      let entry = ChangePlan.Entry(
        id: try fields.name("id"), status: try fields.choice("status"),
        stage: try fields.optionalInt("stage", in: 0...ChangePlanner.maximumJobs) ?? 0,
        run: try fields.optionalName("run"))
      guard seen.insert(entry.id).inserted else { throw .invalidField(fields.field("id"), "occurs twice") }
      plan.entries.append(entry)
    }
    let called = Set(plan.entries.filter { $0.run == nil }.map(\.id))
    if let index = plan.entries.firstIndex(where: { $0.run.map { !called.contains($0) } ?? false }) {
      throw .invalidField(field("plan[\(index)].run"), "names a run that is not in the plan; send both, or neither")
    }
    plan.listing = plan.entries.map(\.id)
    return plan
  }
}
