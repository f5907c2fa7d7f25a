import Glibc
import NodeSettings
import Terminal

/// A text file that is named on the command line; `-` is standard input.
struct InputText {
  /// What messages call the file.
  let name: String
  let text: String

  /// Bounds the memory of `lines`.
  private static let maximumLines = 1_000_000

  init(_ path: String) throws(CommandFailure) {
    let name = path == "-" ? "standard input" : path
    let bytes: [UInt8]
    do throws(FileBytes.Failure) {
      bytes = try path == "-" ? FileBytes.readAll(STDIN_FILENO, named: name) : FileBytes.read(path).bytes
    } catch {
      throw .usage("cannot read \(name): \(error.reason)")
    }
    try self.init(bytes, named: name)
  }

  init(_ bytes: [UInt8], named name: String) throws(CommandFailure) {
    for end: UInt8 in [0x0A, 0x0D] where !bytes.lazy.filter({ $0 == end }).dropFirst(Self.maximumLines).isEmpty {
      throw .usage("\(name) has more than \(Self.maximumLines) lines")
    }
    do throws(TextFile.Failure) { text = try TextFile.decode(bytes) } catch { throw .usage("\(name): \(error.reason)") }
    self.name = name
  }

  /// The lines that are not blank, numbered from 1 as in an editor.
  var lines: [(number: Int, text: String)] {
    let all = text.split(omittingEmptySubsequences: false) { $0 == "\n" || $0 == "\r\n" || $0 == "\r" }
    return zip(1..., all).filter { !$1.allSatisfy(\.isWhitespace) }.map { ($0, String($1)) }
  }
}
