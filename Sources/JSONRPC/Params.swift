import ExactText

/// The parameters of one call by name, whether the client passed them by name or by position. The accessors throw error
/// -32602 with the path of the offending field.
public struct Params: Sendable {
  /// The location of this object in the request, for error messages; empty at the top level.
  public let path: String
  /// The raw, unvalidated fields.
  public let object: JSONObject
  /// The method that was called (`Method.name`); empty in nested objects.
  package var method = ""

  /// Wraps an object found at `path` in the request.
  public init(_ object: JSONObject, path: String = "") {
    self.object = object
    self.path = path
  }

  /// Returns the full path of a field, such as `params.job.id`.
  public func field(_ name: String) -> String { path.isEmpty ? name : "\(path).\(name)" }

  /// Throws if any field is not listed in `names`.
  public func refuseOthers(than names: [String]) throws(JSONRPCError) {
    for key in object.keys where !names.containsExactly(key) {
      let known = names.joined(separator: ", ")
      throw JSONRPCError.invalidParams(
        field: field(key), expected: "one of \(known)", problem: "unknown field (allowed: \(known))"
      ).asUnknownParameter
    }
  }

  /// Returns a field's value, or `nil` if it is missing or null.
  public func optional(_ name: String) -> JSON? {
    guard let value = object[name], !value.isNull else { return nil }
    return value
  }

  /// Returns a field's value, even if null. Throws if it is missing, with `expected` describing a valid value.
  public func required(_ name: String, _ expected: String) throws(JSONRPCError) -> JSON {
    guard let value = object[name] else {
      throw .invalidParams(
        field: field(name), expected: "\(expected), it is missing", problem: "is required (\(expected))")
    }
    return value
  }

  /// Returns a required string. Throws if the field is missing or has another type.
  public func string(_ name: String) throws(JSONRPCError) -> String {
    let value = try required(name, "a string")
    guard case .string(let string) = value else {
      throw .invalidParams(field: field(name), expected: "a string", got: value)
    }
    return string
  }

  /// Returns a string, or `nil` if the field is missing or null. Throws for other types.
  public func optionalString(_ name: String) throws(JSONRPCError) -> String? {
    optional(name) == nil ? nil : try string(name)
  }

  /// Returns a Boolean, or `fallback` if the field is missing or null. Throws for other types.
  public func bool(_ name: String, default fallback: Bool) throws(JSONRPCError) -> Bool {
    guard let value = optional(name) else { return fallback }
    guard case .bool(let bool) = value else {
      throw .invalidParams(field: field(name), expected: "true or false", got: value)
    }
    return bool
  }

  /// Returns an integer in `range`, or `fallback` if the field is missing or null. Throws for any other value.
  public func int(_ name: String, in range: ClosedRange<Int64>, default fallback: Int64) throws(JSONRPCError) -> Int64 {
    guard let value = optional(name) else { return fallback }
    // 10.0 is an integer too (JSON Schema, section 6.1.1), and what some languages write for 10.
    guard let int = value.integerValue, range.contains(int) else {
      let (low, high) = (range.lowerBound, range.upperBound)
      let expected = "an integer from \(low) to \(high)"
      guard let int = value.integerValue else {
        throw .invalidParams(field: field(name), expected: expected, got: value)
      }
      let bounds = high == .max ? "at least \(low)" : low < 0 ? "\(low) to \(high)" : "\(low)-\(high)"
      throw .invalidParams(field: field(name), expected: expected, problem: "must be \(bounds), got \(int)")
    }
    return int
  }

  /// Returns a required nested object, with `path` extended by its name.
  public func params(_ name: String) throws(JSONRPCError) -> Params {
    let value = try required(name, "an object")
    guard case .object(let object) = value else {
      throw .invalidParams(field: field(name), expected: "an object", got: value)
    }
    return Params(object, path: field(name))
  }
}
