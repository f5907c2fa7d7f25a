// Bytewise comparison and hashing, for all text that comes from the network, a file or a job.
//
// Swift's `==`, `<` and hashing treat canonically equivalent strings as equal, such as "é" and "e" with a combining
// accent, although they differ when stored, sent or executed. They also normalize (UAX #15), which is quadratic in the
// length of a run of combining marks: 64 KB of them take seconds.

import Glibc

extension String {
  /// Returns whether both strings have identical UTF-8 bytes.
  @inlinable
  @inline(__always)
  public func isExactly(_ other: String) -> Bool {
    // Most strings differ in length, which is cheap to check.
    utf8.count == other.utf8.count && hasBytes(of: other)
  }

  /// - Precondition: both strings have the same UTF-8 length.
  @usableFromInline
  func hasBytes(of other: String) -> Bool {
    let isSame = utf8.withContiguousStorageIfAvailable { mine in
      other.utf8.withContiguousStorageIfAvailable { theirs in
        mine.isEmpty || memcmp(mine.baseAddress!, theirs.baseAddress!, mine.count) == 0
      }
    }
    return isSame.flatMap { $0 } ?? utf8.elementsEqual(other.utf8)
  }

  /// Returns whether this string sorts before `other` in byte order, which equals Unicode scalar order.
  @inlinable
  public func precedesExactly(_ other: String) -> Bool {
    let order = utf8.withContiguousStorageIfAvailable { mine in
      other.utf8.withContiguousStorageIfAvailable { theirs in
        let common = min(mine.count, theirs.count)
        let order = common == 0 ? 0 : memcmp(mine.baseAddress!, theirs.baseAddress!, common)
        return order == 0 ? mine.count < theirs.count : order < 0
      }
    }
    return order.flatMap { $0 } ?? utf8.lexicographicallyPrecedes(other.utf8)
  }

  /// Hashes the UTF-8 bytes, followed by a terminator that cannot occur in UTF-8.
  @inlinable
  public func hashExactly(into hasher: inout Hasher) {
    let isDone: Void? = utf8.withContiguousStorageIfAvailable { hasher.combine(bytes: UnsafeRawBufferPointer($0)) }
    if isDone == nil { for byte in utf8 { hasher.combine(byte) } }
    hasher.combine(0xFF as UInt8)
  }

  /// Truncates to at most `maximum` bytes at a scalar boundary, then appends "…" if anything was removed.
  public func shortened(toBytes maximum: Int) -> String {
    guard utf8.count > maximum else { return self }
    var end = utf8.index(utf8.startIndex, offsetBy: maximum)
    // Step back over UTF-8 continuation bytes (10xxxxxx).
    while end > utf8.startIndex, utf8[end] & 0xC0 == 0x80 { end = utf8.index(before: end) }
    return String(unicodeScalars[..<end]) + "…"
  }
}

extension Sequence<String> {
  /// Returns whether any element has the same UTF-8 bytes as `text`.
  @inlinable
  public func containsExactly(_ text: String) -> Bool { contains { $0.isExactly(text) } }
}

extension CaseIterable where Self: RawRepresentable<String> {
  /// Finds the case whose raw value matches bytewise. `init(rawValue:)` uses Unicode equivalence instead.
  @inlinable
  public init?(exactly word: String) {
    guard let found = Self.allCases.first(where: { $0.rawValue.isExactly(word) }) else { return nil }
    self = found
  }
}

/// A string-backed type that is compared, ordered and hashed by its UTF-8 bytes.
public protocol ComparedExactly: Hashable, Comparable {
  var rawValue: String { get }
}

extension ComparedExactly {
  @inlinable
  public static func == (a: Self, b: Self) -> Bool { a.rawValue.isExactly(b.rawValue) }
  @inlinable
  public static func < (a: Self, b: Self) -> Bool { a.rawValue.precedesExactly(b.rawValue) }
  @inlinable
  public func hash(into hasher: inout Hasher) { rawValue.hashExactly(into: &hasher) }
}

/// A string that is compared, ordered and hashed by its bytes, for use as a dictionary key or in a `switch`.
///
/// ```swift
/// switch ExactText(request.path) {
/// case "/health": …
/// ```
public struct ExactText: ComparedExactly, Sendable, CustomStringConvertible, ExpressibleByStringLiteral {
  public let rawValue: String

  /// Wraps a string without normalizing it.
  @inlinable
  public init(_ rawValue: String) { self.rawValue = rawValue }
  @inlinable
  public init(stringLiteral: String) { rawValue = stringLiteral }

  public var description: String { rawValue }
}
