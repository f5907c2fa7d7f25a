extension Collection<UInt8> {
  /// Whether the bytes start with the UTF-8 byte order mark (U+FEFF, RFC 3629, section 6), which editors do not show.
  @inlinable
  public var beginsWithByteOrderMark: Bool { starts(with: [0xEF, 0xBB, 0xBF]) }
}
