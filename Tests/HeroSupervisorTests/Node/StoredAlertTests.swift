import ExactText
import Gossip
import Supervisor
import Testing

@testable import Alerts

struct StoredAlertTests {
  @Test(arguments: [
    #"{"webhook":"w","occurrence":3}"#,
    #"{"webhook":"w","occurrence":3,"id":"node_failed:n2:1:3","data":{"node":"n2","event":"node.failed"}}"#,
    #"{"webhook":"w","witness":"n2","pending":false,"data":{"event":"problem.opened","kind":"later","more":1}}"#,
  ])
  func `a record is written back byte for byte`(body: String) throws {
    let kind: RecordKind = body.contains("witness") ? .problemNotice : .alert
    let record = Record(kind: kind, name: ExactText("a"), version: 1, author: MemberName("n1"), body: Array(body.utf8))
    let alert = try #require(StoredAlert(record))
    #expect(alert.content.body(for: alert.webhook) == record.body)
  }
}
