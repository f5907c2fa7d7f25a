import Glibc
import TestKit
import Testing

@testable import Execution

struct TreeRemovalTests {
  @Test func `a removal stops at its deadline, and the next one finishes it`() throws {
    let scratch = TemporaryDirectory()
    let work = try WorkDirectory(at: scratch.path)
    for path in ["a", "a/b", "a/b/c", "a/b/c/d"] { mkdir("\(scratch.path)/\(path)", 0o700) }
    #expect(TreeRemoval.run(FileName("a"), in: work, until: .now).isOutOfTime)
    #expect(TreeRemoval.run(FileName("a"), in: work, until: .now + .seconds(3600)).isGone)
    #expect(access("\(scratch.path)/a", F_OK) != 0)
  }
}
