import JSON

// Amounts as users write and read them.

extension ResourceAmounts: CustomStringConvertible {
  package struct Invalid: Error {
    /// Completes "expected …".
    package let expected: String
  }

  private static let misspellings = ["cpu": cpus, "cores": cpus, "gpu": gpus, "mem": memory, "ram": memory]
  private static let digits = UInt8(ascii: "0")...UInt8(ascii: "9")

  /// Sets an amount from text such as `0.5` or `8GiB`. Zero removes it.
  package mutating func set(_ name: String, to text: String) throws(Invalid) {
    try Self.check(name: name)
    self[name] = try Self.amount(text, of: name)
    if names.count > Self.maximumNames { throw Invalid(expected: "one of at most \(Self.maximumNames) resources") }
  }

  private static func check(name: String) throws(Invalid) {
    let letters = UInt8(ascii: "a")...UInt8(ascii: "z")
    guard let first = name.utf8.first, letters.contains(first), name.utf8.count <= 32,
      name.utf8.allSatisfy({ letters.contains($0) || digits.contains($0) || $0 == UInt8(ascii: "_") })
    else { throw Invalid(expected: "a name of up to 32 lowercase letters, digits or \"_\" that starts with a letter") }
    if let meant = misspellings[name] {
      throw Invalid(expected: "a resource named \"\(meant)\"\(meant == cpus ? ", with a number such as 0.5" : "")")
    }
  }

  private static func amount(_ text: String, of name: String) throws(Invalid) -> Int {
    let figure = text.utf8.prefix { digits.contains($0) || $0 == UInt8(ascii: ".") }
    let number = Double(String(decoding: figure, as: UTF8.self)) ?? -1
    let rest = text.utf8.dropFirst(figure.count).drop { $0 == UInt8(ascii: " ") }
    let unit = String(decoding: rest, as: UTF8.self).lowercased()
    if name == memory {
      let bytes = SizeText.bytes(text) ?? .nan
      guard bytes == 0 || (bytes >= 1_048_576 && bytes <= Double(maximumAmount)) else {
        throw Invalid(expected: "a size from 1MiB to 1024TiB, such as \"512MiB\" or \"8GiB\"")
      }
      return Int(bytes)
    }
    if name == cpus {
      guard unit.isEmpty, number == 0 || (number >= 0.001 && number <= 10_000) else {
        throw Invalid(expected: "a number from 0.001 to 10000, such as 0.5 for half a CPU")
      }
      return Int((number * Double(oneCPU)).rounded())
    }
    let limit = name == gpus ? NodeResources.maximumItems : 1_000_000_000
    guard unit.isEmpty, let count = Int(exactly: number), (0...limit).contains(count) else {
      throw Invalid(expected: "a whole number from 0 to \(limit)")
    }
    return count
  }

  /// An amount in CPUs, bytes or items.
  package func number(of name: String) -> Double { Double(self[name]) / Double(name == Self.cpus ? Self.oneCPU : 1) }

  package func json(of name: String) -> JSON {
    let value = number(of: name)
    if let whole = Int64(exactly: value) { return .int(whole) }
    return .double(value)
  }

  package var json: JSON { .object(JSONObject(members: names.map { (key: $0, value: json(of: $0)) })) }

  /// Formats an amount that the API returned.
  package static func text(_ amount: JSON, of name: String) -> String {
    guard name == memory, let bytes = amount.intValue, bytes > 0 else { return amount.text }
    return sizeText(Int(bytes))
  }

  /// Lists some amounts, even if they are zero.
  package func text(of names: [String]) -> String {
    names.map { "\($0)=\(Self.text(json(of: $0), of: $0))" }.joined(separator: ", ")
  }

  /// The command-line options that set exactly these amounts.
  func options(_ flag: String) -> String {
    names.map { name in
      let unit = [(30, "GiB"), (20, "MiB")].first { name == Self.memory && self[name].trailingZeroBitCount >= $0.0 }
      return "\(flag) \(name)=\(unit.map { "\(self[name] >> $0.0)\($0.1)" } ?? json(of: name).text)"
    }.joined(separator: " ")
  }

  package var description: String { isEmpty ? "no resources" : text(of: names) }
}
