import EventLoop
import Glibc
import TestKit
import Testing

@Suite("A durable file")
struct DurableFileTests {
  private let directory = TemporaryDirectory()
  private var path: String { "\(directory.path)/file" }

  @Test func `replaces the old contents and a draft that a crash has left`() throws {
    directory.write("old contents", to: "file")
    directory.write("half a draft", to: "file.new")
    try DurableFile.write(Array("new".utf8), to: path, mode: 0o666)
    #expect(directory.text("file") == "new" && directory.text("file.new") == nil)
    var status = stat()
    #expect(stat(path, &status) == 0 && status.st_mode & 0o777 == 0o666)
  }

  @Test func `keeps an existing file if told to, and leaves no draft`() throws {
    try DurableFile.write(Array("first".utf8), to: path, replaces: false)
    #expect(directory.text("file.new") == nil)
    #expect(throws: UVError(errno: EEXIST, operation: "write \(path)")) {
      try DurableFile.write(Array("second".utf8), to: path, replaces: false)
    }
    #expect(directory.text("file") == "first" && directory.text("file.new") == nil)
  }
}
