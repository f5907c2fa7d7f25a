import JSONRPC
import Testing

@testable import Catalog

struct ServiceEditTests {
  private let directory = ServiceDirectory()

  private func service(_ payload: String, count: Int64 = 1) throws -> Service {
    try Service(Params(["name": "web", "payload": .string(payload), "count": .int(count)]))
  }

  @Test func `an edit can be repeated, and its undo spares the copies that it has not reached`() throws {
    let (old, new) = (try service("old"), try service("new", count: 2))
    let changed = ServiceEdit(from: old, to: new).applied(to: old, directory)
    #expect(changed.current.program.job.payload == "new" && changed.count == 2 && changed.current.hasTrial)
    #expect(ServiceEdit(from: old, to: new).applied(to: changed, directory) == changed)
    let restored = ServiceEdit(from: new, to: old).restoring(changed, directory)
    #expect(restored.current.id == old.current.id && restored.count == 1 && !restored.current.hasTrial)
    #expect(ServiceEdit(from: new, to: old).restoring(restored, directory) == restored)
  }

  @Test func `an edit keeps a scale that it does not change`() throws {
    var scaled = try service("old")
    let edit = ServiceEdit(from: scaled, to: try service("new"))
    scaled.count = 5
    #expect(edit.applied(to: scaled, directory).count == 5)
  }

  @Test func `an undo leaves what someone else has changed`() throws {
    let foreign = try service("theirs", count: 7)
    let undo = ServiceEdit(from: try service("new", count: 2), to: try service("old"))
    #expect(undo.restoring(foreign, directory) == foreign)
  }
}
