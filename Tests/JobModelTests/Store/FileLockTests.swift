import Glibc
import TestKit
import Testing

@testable import JobModel

struct FileLockTests {
  @Test func `a second lock fails until the first is released`() throws {
    let scratch = TemporaryDirectory()
    let first = try FileLock(path: "\(scratch.path)/lock")
    #expect(throws: FileLock.Failure.self) { try FileLock(path: "\(scratch.path)/lock") }
    first.release()
    try FileLock(path: "\(scratch.path)/lock").release()
    #expect(scratch.text("lock") == "pid \(getpid())")
  }
}
