import EventLoop
import JSONRPC
import Supervisor

extension ChangePlan {
  /// The most ids that a note lists.
  private static let maximumNoted = 1000

  /// Writes the result of a call. A tree of all entries would hold up the loop.
  func write(listsEntries: Bool, into bytes: inout [UInt8], on loop: EventLoop) async {
    var pacer = Pacer(on: loop)
    func write<Element>(_ start: String, _ elements: [Element], _ encode: (Element) -> JSON) async {
      bytes += "\(start):[".utf8
      for (index, element) in elements.enumerated() {
        await pacer.pace()
        if index > 0 { bytes.append(UInt8(ascii: ",")) }
        encode(element).write(into: &bytes)
      }
      bytes.append(UInt8(ascii: "]"))
    }
    await write(#"{"ids""#, listing) { .string($0.rawValue) }
    await write(#","refused""#, refused) { .outcome($0.id, JSONRPCError($0.error)) }
    bytes += #","more":\#(hasMore)"#.utf8
    if listsEntries { await write(#","plan""#, entries, Self.encode) }
    if !notes.isEmpty { await write(#","notes""#, notes, Self.encode) }
    if !unreachable.isEmpty { await write(#","unreachable""#, unreachable.sorted()) { .string($0.rawValue) } }
    bytes.append(UInt8(ascii: "}"))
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
