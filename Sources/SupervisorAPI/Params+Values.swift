import ExactText
import JSONRPC
import Supervisor

// Parsers for the kinds of parameter that several methods share. A missing or null field gives `nil` or the default.

extension Params {
  func optionalInt(_ name: String, in range: ClosedRange<Int>) throws(JSONRPCError) -> Int? {
    guard optional(name) != nil else { return nil }
    return Int(try int(name, in: Int64(range.lowerBound)...Int64(range.upperBound), default: 0))
  }

  /// Parses a case of an enumeration.
  /// - Parameter expected: replaces the list of all cases in the error message.
  func choice<Choice: CaseIterable & RawRepresentable<String>>(
    _ name: String, expected: String? = nil
  ) throws(JSONRPCError) -> Choice? {
    guard let text = try optionalString(name) else { return nil }
    if let choice = Choice(exactly: text) { return choice }
    let all = Choice.allCases.map(\.rawValue).joined(separator: ", ")
    throw .invalidParams(field: field(name), expected: expected ?? "one of \(all)")
  }

  /// Parses an array whose length is within `count`. `parse` returns `nil` for an invalid element.
  func list<Element>(
    _ name: String, count: ClosedRange<Int> = 0...Int.max, expected: @autoclosure () -> String,
    _ parse: (JSON) -> Element?
  ) throws(JSONRPCError) -> [Element]? {
    guard let value = optional(name) else { return nil }
    guard case .array(let elements) = value, count.contains(elements.count) else {
      throw .invalidParams(field: field(name), expected: expected(), got: value)
    }
    var list: [Element] = []
    for element in elements {
      guard let parsed = parse(element) else {
        throw .invalidParams(field: field(name), expected: expected(), got: element)
      }
      list.append(parsed)
    }
    return list
  }

  func number(
    _ name: String, in range: ClosedRange<Double>, default fallback: Double
  ) throws(JSONRPCError) -> Double {
    guard let value = optional(name) else { return fallback }
    guard let number = value.doubleValue, range.contains(number) else {
      func text(_ bound: Double) -> String { bound == bound.rounded() ? "\(Int64(bound))" : "\(bound)" }
      throw .invalidParams(
        field: field(name), expected: "a number from \(text(range.lowerBound)) to \(text(range.upperBound))", got: value
      )
    }
    return number
  }

  func time(_ name: String) throws(JSONRPCError) -> Timestamp? {
    guard let text = try optionalString(name) else { return nil }
    guard let time = Timestamp(rfc3339: text) else {
      throw .invalidParams(field: field(name), expected: "an RFC 3339 time such as 2026-11-24T02:02:19.123Z")
    }
    return time
  }
}
