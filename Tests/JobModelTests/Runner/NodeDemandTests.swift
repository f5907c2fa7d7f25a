import Testing

@testable import JobModel

struct NodeDemandTests {
  @Test func `a node needs every required term of merged demands, and no preferred one`() {
    var (demand, other) = (NodeDemand(), NodeDemand())
    demand.required = [NodeTerm("gpu")!]
    other.required = [NodeTerm("!spot")!]
    other.preferred = [NodeTerm("ssd")!]
    demand.add(other)
    #expect(demand.text == "gpu, !spot")
    #expect(demand.preferred.first?.text == "ssd")
    #expect(demand.isMet(by: NodeLabels(["gpu"])))
    #expect(!demand.isMet(by: NodeLabels(["gpu", "spot", "ssd"])))
  }
}
