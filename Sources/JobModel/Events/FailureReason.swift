/// An error reduced to how the process ended and the last line of its message, where programs name the cause.
package struct FailureReason: Sendable {
  /// Such as "exit status 2: "; empty for an error that a worker has worded.
  private let ending: [UInt8]
  private let message: [UInt8]
  private let cause: EndCause

  package init(_ error: String) {
    let bytes = error.utf8
    cause = MessageText.cause(ofJobError: error)
    let hasEnding = [EndCause.exit, .signal, .timeout].contains(cause)
    ending = hasEnding ? Array(bytes.prefix(bytes.prefix(80).prefix { $0 != UInt8(ascii: ":") }.count + 2)) : []
    let lines = Array(bytes.dropFirst(ending.count).suffix(4096)).split { $0 == 0x0A || $0 == 0x0D }
    // Indented lines are usually the frames of a stack trace.
    let last = lines.last { Self.withoutColours($0).first ?? 0 > 0x20 } ?? lines.last ?? []
    // A shell begins its own errors with the path of the payload file, which differs for each job.
    let path = last.prefix { $0 != UInt8(ascii: ":") }
    let line = path.suffix(8).elementsEqual(".payload".utf8) ? last.dropFirst(path.count + 2) : last
    message = Array(Self.withoutColours(line, marker: 0).prefix(400))
  }

  package var text: String { ShortCommand.line((ending + message.filter { $0 != 0 })[...], maximumBytes: 200) }

  /// What the errors of a group have in common.
  package var pattern: [UInt8] { ending + fixedParts.joined(separator: [0]) }

  /// The longest text that all errors of the group contain.
  package var literal: String {
    let parts = fixedParts.compactMap { String(validating: $0, as: UTF8.self) }
    let longest = parts.max { $0.utf8.count < $1.utf8.count } ?? ""
    return longest.utf8.count >= 4 || ending.isEmpty ? longest : String(decoding: ending, as: UTF8.self)
  }

  /// The stretches of the message between control characters and words that contain a digit.
  private var fixedParts: [ArraySlice<UInt8>] {
    // Otherwise each later step of a failed pipeline would take a line, and crowd out the cause.
    if cause == .dependency { return [ArraySlice(MessageText.failedDependency.utf8)] }
    func isDigit(_ byte: UInt8) -> Bool { (0x30...0x39).contains(byte) }
    var masked = message
    let words = message.split { !isDigit($0) && !(0x61...0x7A).contains($0 | 0x20) && $0 != UInt8(ascii: "-") }
    for word in words where word.contains(where: isDigit) { for index in word.indices { masked[index] = 0 } }
    return masked.split { $0 < 0x20 }
  }

  /// Removes the control sequences `ESC [ … letter`, or replaces each with `marker`.
  private static func withoutColours(_ line: ArraySlice<UInt8>, marker: UInt8? = nil) -> [UInt8] {
    let pieces = line.split(separator: 0x1B, omittingEmptySubsequences: false)
    var text = Array(pieces[0])
    for piece in pieces.dropFirst() {
      if let marker { text.append(marker) }
      text += piece.first == UInt8(ascii: "[") ? piece.dropFirst().drop { $0 < 0x40 }.dropFirst() : piece
    }
    return text
  }
}
