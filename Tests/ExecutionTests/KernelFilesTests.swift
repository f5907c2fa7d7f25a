import EventLoop
import TestKit
import Testing

struct KernelFilesTests {
  @Test func `lines are read across chunks, and files are not listed as directories`() {
    let scratch = TemporaryDirectory()
    let long = String(repeating: "x", count: 5000)
    #expect(KernelFiles.lines(scratch.write("\(long)\nend\n", to: "file")) == [long, "end"])
    #expect(KernelFiles.directories(in: scratch.path) == [])
  }
}
