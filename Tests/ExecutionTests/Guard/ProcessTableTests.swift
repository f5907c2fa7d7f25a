import EventLoop
import Glibc
import Testing

@testable import Execution

struct ProcessTableTests {
  @Test func `an entry agrees with the system calls`() throws {
    let entry = try #require(ProcessTable.entry(getpid()))
    #expect([entry.parent, entry.group] == [getppid(), getpgrp()])
    #expect(ProcessTable.entry(.max) == nil)
  }

  @Test func `only a whole entry of the environment matches`() throws {
    let entries = try #require(KernelFiles.read("/proc/self/environ", limit: 4 << 20)).split(separator: 0)
    let texts = entries.map { String(decoding: $0, as: UTF8.self) }
    for text in [try #require(texts.first), try #require(texts.last)] {
      #expect(ProcessTable.environment(of: getpid(), contains: text))
      for other in [String(text.dropFirst()), String(text.dropLast()), text + "x"] {
        #expect(!ProcessTable.environment(of: getpid(), contains: other))
      }
    }
  }
}
