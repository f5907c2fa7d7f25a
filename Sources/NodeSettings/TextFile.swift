import EventLoop
private import FoundationEssentials

/// Decodes text files as editors save them.
package enum TextFile {
  /// The bytes could not be decoded.
  package struct Failure: Error, Hashable, Sendable {
    package enum Cause: Sendable {
      case invalidText, containsNUL
      /// The machine failed, so nothing is known about the bytes.
      case system
    }

    package let cause: Cause
    /// The line, the cause and the remedy.
    package let reason: String
  }

  /// Decodes UTF-8, or UTF-16 with a byte order mark, and drops the mark. Line endings stay as they are.
  /// - Parameter isNULSeparated: whether NUL separates items. Otherwise it is an error.
  package static func decode(_ bytes: [UInt8], isNULSeparated: Bool = false) throws(Failure) -> String {
    let text: String
    do {
      // The bytes may have come from a pipe, which Foundation cannot read.
      let file = try MemoryFile(bytes)
      defer { file.close() }
      var encoding = String.Encoding.utf8
      text = try String(contentsOfFile: "/proc/self/fd/\(file.descriptor)", usedEncoding: &encoding)
    } catch let error as CocoaError where error.code == .fileReadCorruptFile {
      throw firstFlaw(in: bytes, isNULSeparated: isNULSeparated)
    } catch {
      let detail = error is CocoaError ? "cannot read /proc/self/fd" : "\(error)"
      throw Failure(cause: .system, reason: "cannot decode the text: \(detail)")
    }
    guard isNULSeparated || !text.utf8.contains(0) else { throw firstFlaw(in: Array(text.utf8), isNULSeparated: false) }
    return text
  }

  /// Locates the first invalid sequence or misplaced NUL, since Foundation reports no position.
  private static func firstFlaw(in bytes: [UInt8], isNULSeparated: Bool) -> Failure {
    let (noun, separator): (String, UInt8) = isNULSeparated ? ("item", 0) : ("line", 0x0A)
    let end = isNULSeparated ? bytes.count : bytes.firstIndex(of: 0) ?? bytes.count
    var number = 1
    let isInvalid = transcode(bytes[..<end].makeIterator(), from: UTF8.self, to: UTF8.self, stoppingOnError: true) {
      if $0 == separator { number += 1 }
    }
    let flaw = isInvalid ? "is not valid UTF-8" : "contains a NUL character, like UTF-16 without a byte order mark"
    return Failure(
      cause: isInvalid ? .invalidText : .containsNUL, reason: "\(noun) \(number) \(flaw); save the file as UTF-8 text")
  }
}
