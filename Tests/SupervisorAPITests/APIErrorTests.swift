import JSONRPC
import Supervisor
import Testing

@testable import SupervisorAPI

struct APIErrorTests {
  @Test("-32005 says of a job whether it is known, and of a call whether it was carried out, as far as that is certain")
  func unreachable() throws {
    let node = NodeName(trusted: "n3")
    func data(_ error: SupervisorError) -> JSON { JSONRPCError(error).data ?? .null }
    let nodes: JSON = ["node": "n3", "nodes": ["n3"]]
    #expect(
      data(.moving(JobID(trusted: "j"), to: node))
        == nodes.with("job", value: "j").with("cause", value: "owner_changing"))
    #expect(data(.nodeNotReached(node, "why")) == nodes.with("outcome", value: "not_done"))
    #expect(data(.callLost(node, "why")) == nodes.with("outcome", value: "unknown"))
    #expect(data(.ownerUnreachable([node], "why")) == nodes)
  }
}
