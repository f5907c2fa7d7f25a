import Glibc
import Terminal

/// The items of `--each-line`. They are checked as they arrive, so even an endless input is refused quickly.
struct ItemList {
  static let maximumItems = 100_000
  /// Linux limits a variable, with its name, to 128 KiB.
  private static let maximumItemBytes = 131_000
  private static let maximumBytes = 64 << 20

  /// What messages call the file.
  let name: String
  /// Numbered from 1 as in an editor. Blank lines are counted, but are no items.
  private(set) var items: [(number: Int, text: String)] = []
  private let isNULSeparated: Bool
  /// Which byte of a UTF-16 unit is the high one; `nil` for UTF-8.
  private var highByte: Int?
  private var pending: [UInt16] = []
  private var previous: UInt16 = 0
  private var number = 1

  /// - Parameter path: `-` is standard input.
  init(_ path: String, isNULSeparated: Bool) throws(CommandFailure) {
    name = path == "-" ? "standard input" : path
    self.isNULSeparated = isNULSeparated
    guard let file = path == "-" ? fdopen(dup(STDIN_FILENO), "r") : fopen(path, "re") else { throw unreadable }
    defer { fclose(file) }
    var (buffer, total) = ([UInt8](repeating: 0, count: 1 << 16), 0)
    while feof(file) == 0 {
      let count = Int(fread(&buffer, 1, 1 << 16, file))
      guard ferror(file) == 0 else { throw unreadable }
      let chunk = Array(buffer[..<count])
      if total == 0 { highByte = Self.highByte(in: chunk, needsMark: isNULSeparated) }
      for unit in Self.units(of: chunk, highByte: highByte) { try add(unit) }
      total += count
      guard total <= Self.maximumBytes else {
        throw problem("exceeds the limit of \(Self.maximumBytes >> 20) MiB in all")
      }
    }
    if isNULSeparated, number == 1, pending.contains(0x0A) { throw .usage("\(name) has lines but no NUL; omit --null") }
    try endItem()
  }

  private var unreadable: CommandFailure {
    let reason = errorText(errno)
    return .usage("cannot read \(name): \(reason)")
  }

  private var tooLong: CommandFailure { problem("is longer than \(Self.maximumItemBytes) bytes") }

  private func problem(_ reason: String) -> CommandFailure {
    .usage("\(name): \(isNULSeparated ? "item" : "line") \(number) \(reason)")
  }

  /// Without a byte order mark, only a line ending tells UTF-16 from the output of `find . -print0`.
  private static func highByte(in start: [UInt8], needsMark: Bool) -> Int? {
    [0, 1].first { high in
      let decoded = units(of: start, highByte: high)
      return decoded.first == 0xFEFF || !needsMark && decoded.contains(0x0A) && start[high] == 0
    }
  }

  private static func units(of bytes: [UInt8], highByte: Int?) -> [UInt16] {
    guard let highByte else { return bytes.map { UInt16($0) } }
    return stride(from: 0, to: bytes.count, by: 2).map { index -> UInt16 in
      // A lone surrogate stands for an incomplete last unit.
      guard index + 1 < bytes.count else { return 0xD800 }
      return UInt16(bytes[index + highByte]) << 8 | UInt16(bytes[index + 1 - highByte])
    }
  }

  private mutating func add(_ unit: UInt16) throws(CommandFailure) {
    defer { previous = unit }
    switch (unit, isNULSeparated) {
    case (0x0A, false) where previous == 0x0D: break
    case (0, true), (0x0A, false), (0x0D, false): try endItem()
    case (0, false):
      throw problem("contains a NUL character; pass --null if NUL separates the items, as with find -print0")
    default:
      pending.append(unit)
      // Leaves room for a byte order mark.
      if pending.count > Self.maximumItemBytes + 3 { throw tooLong }
    }
  }

  private mutating func endItem() throws(CommandFailure) {
    defer { number += 1 }
    if pending.isEmpty { return }
    let decoded =
      highByte == nil
      ? String(validating: pending.map { UInt8($0) }, as: UTF8.self) : String(validating: pending, as: UTF16.self)
    guard var text = decoded else {
      throw problem("is not valid \(highByte == nil ? "UTF-8" : "UTF-16"); save the file as UTF-8 text")
    }
    pending.removeAll(keepingCapacity: true)
    if number == 1, text.unicodeScalars.first == "\u{FEFF}" { text.unicodeScalars.removeFirst() }
    if isNULSeparated ? text.isEmpty : text.allSatisfy(\.isWhitespace) { return }
    guard text.utf8.count <= Self.maximumItemBytes else { throw tooLong }
    guard items.count < Self.maximumItems else {
      throw problem("exceeds the limit of \(Self.maximumItems) jobs in an array; split the list")
    }
    items.append((number, text))
  }
}
