import SupervisorAPI
import Testing

struct FailoverAdviceTests {
  @Test func `only a SQLite cluster of more than ten nodes is too large`() {
    #expect(FailoverAdvice(isStoreShared: false, nodes: 10).sizeWarning == nil)
    #expect(FailoverAdvice(isStoreShared: false, nodes: 11).sizeWarning?.contains("PostgreSQL above 10 nodes") == true)
    #expect(FailoverAdvice(isStoreShared: true, nodes: 100).sizeWarning == nil)
  }
}
