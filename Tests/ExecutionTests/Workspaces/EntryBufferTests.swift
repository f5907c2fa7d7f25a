import Glibc
import JobFixtures
import Testing

@testable import Execution

struct EntryBufferTests {
  @Test func `a listing has hidden entries but neither the directory nor its parent`() {
    let scratch = ScratchDirectory()
    defer { withExtendedLifetime(scratch) {} }
    for name in ["...", ".hidden", "plain"] { #expect(mkdir("\(scratch.path)/\(name)", 0o700) == 0) }
    let directory = open(scratch.path, O_RDONLY | O_CLOEXEC)
    defer { close(directory) }
    let entries = EntryBuffer()
    var names: [String] = []
    while entries.read(directory) {
      while let entry = entries.next() { names.append(String(cString: entry.name)) }
    }
    #expect(names.sorted() == ["...", ".hidden", "plain"])
  }
}
