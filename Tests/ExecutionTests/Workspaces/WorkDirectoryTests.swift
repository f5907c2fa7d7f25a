import TestKit
import Testing

@testable import Execution

struct WorkDirectoryTests {
  @Test func `it lists its entries, and a file cannot serve as one`() throws {
    let scratch = TemporaryDirectory()
    scratch.write("", to: "file")
    #expect(try WorkDirectory(at: scratch.path).names() == [FileName("file")])
    #expect(throws: UnusableWorkDirectory.self) { try WorkDirectory(at: "\(scratch.path)/file") }
  }
}
