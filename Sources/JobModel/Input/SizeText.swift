/// A size as users write it, such as `512MiB`, `1.5 GB` or a number of bytes.
package enum SizeText {
  /// Returns the bytes, which may have a fraction.
  package static func bytes(_ text: String) -> Double? {
    let figure = text.utf8.prefix { "0123456789.".utf8.contains($0) }
    let rest = text.utf8.dropFirst(figure.count).drop { $0 == UInt8(ascii: " ") }
    guard let number = Double(String(decoding: figure, as: UTF8.self)),
      let factor = factor(of: String(decoding: rest, as: UTF8.self).lowercased())
    else { return nil }
    return number * factor
  }

  /// A single letter is binary, as in systemd and Docker.
  private static func factor(of unit: String) -> Double? {
    if unit.isEmpty || unit == "b" { return 1 }
    var (binary, decimal) = (1.0, 1.0)
    for prefix in ["k", "m", "g", "t"] {
      binary *= 1024
      decimal *= 1000
      if unit == "\(prefix)b" { return decimal }
      if [prefix, "\(prefix)i", "\(prefix)ib"].contains(unit) { return binary }
    }
    return nil
  }
}
