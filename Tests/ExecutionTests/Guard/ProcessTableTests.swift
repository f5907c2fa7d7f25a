import Glibc
import Testing

@testable import Execution

struct ProcessTableTests {
  @Test func `an entry agrees with the system calls`() throws {
    let entry = try #require(ProcessTable.entry(getpid()))
    #expect([entry.parent, entry.group] == [getppid(), getpgrp()])
    #expect(ProcessTable.entry(.max) == nil)
  }
}
