import ExactText
import JSONRPC
import JobModel

// Parsers for the kinds of parameter that several methods share. A missing or null field gives `nil` or the default.

extension Params {
  /// For a list of names or keywords that has no lower limit of its own.
  package static let maximumListItems = 10_000
  /// For a time or a duration.
  private static let maximumTimeBytes = 256
  /// A cursor has a position for each member of the cluster.
  private static let maximumCursorBytes = 512 << 10

  /// Returns a string that is checked against a limit before anything reads it.
  package func optionalString(_ name: String, atMostBytes limit: Int) throws(JSONRPCError) -> String? {
    guard let text = try optionalString(name) else { return nil }
    guard text.utf8.count <= limit else { throw invalid(name, expected: "at most \(limit) bytes") }
    return text
  }

  package func cursor(_ name: String) throws(JSONRPCError) -> String? {
    try optionalString(name, atMostBytes: Self.maximumCursorBytes)
  }

  /// Parses a required field as a validated name, such as a `JobID`.
  package func name<N: Name>(_ field: String) throws(JSONRPCError) -> N {
    let text = try string(field)
    do { return try N(text) } catch { throw .invalidField(self.field(field), error.reason) }
  }

  package func optionalName<N: Name>(_ field: String) throws(JSONRPCError) -> N? {
    optional(field) == nil ? nil : try name(field)
  }

  /// Returns error -32602 (invalid params) for the field `name`.
  package func invalid(_ name: String, expected: String, got value: JSON? = .none) -> JSONRPCError {
    .invalidParams(field: field(name), expected: expected, got: value)
  }

  /// Like `invalid(_:expected:got:)`, for a field whose text is no secret and may be quoted.
  func invalid(_ name: String, expected: String, text: String) -> JSONRPCError {
    let shown = JSON.string(text.shortened(toBytes: 64)).text
    return .invalidParams(field: field(name), expected: expected, problem: "expected \(expected), got \(shown)")
  }

  package func optionalInt(_ name: String, in range: ClosedRange<Int>) throws(JSONRPCError) -> Int? {
    guard optional(name) != nil else { return nil }
    return Int(try int(name, in: Int64(range.lowerBound)...Int64(range.upperBound), default: 0))
  }

  /// Parses a case of an enumeration.
  /// - Parameter expected: replaces the list of all cases in the error message.
  package func choice<Choice: CaseIterable & RawRepresentable<String>>(
    _ name: String, expected: String? = nil
  ) throws(JSONRPCError) -> Choice? {
    guard let text = try optionalString(name) else { return nil }
    if let choice = Choice(exactly: text) { return choice }
    let all = Choice.allCases.map(\.rawValue).joined(separator: ", ")
    throw invalid(name, expected: expected ?? "one of \(all)", text: text)
  }

  /// Parses an array of cases of an enumeration, each written as `spelling` returns it.
  package func choices<Choice: CaseIterable>(_ name: String, _ spelling: (Choice) -> String) throws(JSONRPCError)
    -> [Choice]?
  {
    guard let value = optional(name) else { return nil }
    let all = Choice.allCases.map(spelling).joined(separator: ", ")
    guard case .array(let elements) = value, elements.count <= Self.maximumListItems else {
      throw invalid(name, expected: "an array of \(all)", got: value)
    }
    let known = Dictionary(Choice.allCases.map { (ExactText(spelling($0)), $0) }) { first, _ in first }
    return try elements.indices.map { index throws(JSONRPCError) in
      if let choice = elements[index].stringValue.flatMap({ known[ExactText($0)] }) { return choice }
      throw invalid("\(name)[\(index)]", expected: "one of \(all)")
    }
  }

  /// Parses an array whose length is within `count`. `parse` returns `nil` for an invalid element.
  package func list<Element>(
    _ name: String, count: ClosedRange<Int> = 0...Params.maximumListItems, expected: @autoclosure () -> String,
    _ parse: (JSON) -> Element?
  ) throws(JSONRPCError) -> [Element]? {
    guard let value = optional(name) else { return nil }
    guard case .array(let elements) = value, count.contains(elements.count) else {
      throw invalid(name, expected: expected(), got: value)
    }
    return try elements.map { element throws(JSONRPCError) in
      guard let parsed = parse(element) else { throw invalid(name, expected: expected(), got: element) }
      return parsed
    }
  }

  package func number(
    _ name: String, in range: ClosedRange<Double>, default fallback: Double
  ) throws(JSONRPCError) -> Double {
    try optionalNumber(name, in: range) ?? fallback
  }

  package func optionalNumber(_ name: String, in range: ClosedRange<Double>) throws(JSONRPCError) -> Double? {
    guard let value = optional(name) else { return nil }
    guard let number = value.doubleValue, range.contains(number) else {
      func text(_ bound: Double) -> String { bound == bound.rounded() ? "\(Int64(bound))" : "\(bound)" }
      throw invalid(name, expected: "a number from \(text(range.lowerBound)) to \(text(range.upperBound))", got: value)
    }
    return number
  }

  /// Parses a duration: a number of seconds, or text such as "1h".
  package func seconds(_ name: String, in range: ClosedRange<Double>) throws(JSONRPCError) -> Double? {
    try convertingDuration(name).optionalNumber(name, in: range)
  }

  /// Parses a duration that must be a whole number of seconds.
  package func wholeSeconds(_ name: String, in range: ClosedRange<Int>) throws(JSONRPCError) -> Int? {
    try convertingDuration(name).optionalInt(name, in: range)
  }

  /// Returns these parameters with the field `name` as a number, if it is the text of a duration.
  private func convertingDuration(_ name: String) -> Params {
    guard let text = optional(name)?.stringValue, text.utf8.count <= Self.maximumTimeBytes,
      let seconds = DurationText.seconds(text)
    else { return self }
    var converted = object
    converted[name] = .double(seconds)
    return Params(converted, path: path)
  }

  package func time(_ name: String) throws(JSONRPCError) -> Timestamp? {
    guard let text = try optionalString(name) else { return nil }
    guard text.utf8.count <= Self.maximumTimeBytes, let time = TimeText.absolute(text) else {
      throw invalid(name, expected: "an RFC 3339 time such as 2026-11-24T02:02:19.123Z", text: text)
    }
    return time
  }
}
