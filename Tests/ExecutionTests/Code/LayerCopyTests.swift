import Glibc
import JobFiles
import TestKit
import Testing

@testable import Execution

struct LayerCopyTests {
  private let layer = String(repeating: "a", count: 32)
  private let tree = String(repeating: "b", count: 32)

  /// The copy reads a mebibyte at a time.
  @Test(arguments: [0, 1, 16, 31, 32, 33])
  func `a name is replaced wherever a read ends`(beforeEnd: Int) throws {
    let directory = TemporaryDirectory()
    let (source, target) = ("\(directory.path)/source", "\(directory.path)/target")
    for path in [source, target] { mkdir(path, 0o700) }
    func contents(_ name: String) -> [UInt8] {
      [UInt8](repeating: 0, count: (1 << 20) - beforeEnd) + Array("\(name)/bin \(name)".utf8)
    }
    try OpenFile("\(source)/file", flags: O_WRONLY | O_CREAT, mode: 0o600).append(contents(layer)[...])
    try LayerCopy(of: layer, into: tree, builtBy: nil)
      .copy(OpenFile(source, flags: O_RDONLY), into: OpenFile(target, flags: O_RDONLY))
    let isCopied = try OpenFile("\(target)/file", flags: O_RDONLY).read(2 << 20, at: 0) == contents(tree)
    #expect(isCopied)
    withExtendedLifetime(directory) {}
  }

  @Test func `nothing is written through a link of the code`() throws {
    let directory = TemporaryDirectory()
    let (source, target, outside) = (
      "\(directory.path)/source", "\(directory.path)/target", "\(directory.path)/outside"
    )
    for path in [source, "\(source)/folder", target, outside] { mkdir(path, 0o700) }
    for name in ["folder/file", "file"] {
      _ = try OpenFile("\(source)/\(name)", flags: O_WRONLY | O_CREAT, mode: 0o600)
    }
    symlink(outside, "\(target)/folder")
    symlink("\(outside)/file", "\(target)/file")
    try LayerCopy(of: layer, into: tree, builtBy: nil)
      .copy(OpenFile(source, flags: O_RDONLY), into: OpenFile(target, flags: O_RDONLY))
    #expect(try OpenFile.names(in: outside).isEmpty)
    withExtendedLifetime(directory) {}
  }
}
