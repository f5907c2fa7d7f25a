import ExactText

/// A JSON value (RFC 8259). Members of objects keep their order, and a key occurs once.
///
/// `1` and `1.0` are different values, so that what a client sent is what it gets back. Strings are equal when their
/// bytes are.
public enum JSON: Sendable {
  case null
  case bool(Bool)
  /// A number written without fraction and exponent.
  case int(Int64)
  /// A number written with a fraction or an exponent. Finite.
  case double(Double)
  case string(String)
  case array([JSON])
  case object(JSONObject)
}

extension JSON {
  /// Whether this is the literal `null`.
  @inlinable public var isNull: Bool { if case .null = self { true } else { false } }
  /// The string, or `nil` for any other type.
  @inlinable public var stringValue: String? { if case .string(let value) = self { value } else { nil } }
  /// The Boolean, or `nil` for any other type.
  @inlinable public var boolValue: Bool? { if case .bool(let value) = self { value } else { nil } }
  /// The number if it was written as an integer, otherwise `nil`. `integerValue` also accepts `1.0`.
  @inlinable public var intValue: Int64? { if case .int(let value) = self { value } else { nil } }
  /// The elements of an array, or `nil` for any other type.
  @inlinable public var arrayValue: [JSON]? { if case .array(let value) = self { value } else { nil } }
  /// The members of an object, or `nil` for any other type.
  @inlinable public var objectValue: JSONObject? { if case .object(let value) = self { value } else { nil } }

  /// A number without a fraction, however it was written.
  @inlinable public var integerValue: Int64? {
    switch self {
    case .int(let value): value
    case .double(let value): Int64(exactly: value)
    default: nil
    }
  }

  /// Any number converted to `Double`, or `nil` for other types.
  @inlinable public var doubleValue: Double? {
    switch self {
    case .int(let value): Double(value)
    case .double(let value): value
    default: nil
    }
  }

  /// A member of an object; `nil` when there is none or this is no object.
  @inlinable public subscript(key: String) -> JSON? {
    if case .object(let object) = self { object[key] } else { nil }
  }

  /// An element of an array; `nil` when there is none or this is no array.
  @inlinable public subscript(index: Int) -> JSON? {
    guard case .array(let elements) = self, elements.indices.contains(index) else { return nil }
    return elements[index]
  }

  /// The kind of value, in words for error messages: `a string`, `an object`.
  public var kind: String {
    switch self {
    case .null: "null"
    case .bool: "a boolean"
    case .int, .double: "a number"
    case .string: "a string"
    case .array: "an array"
    case .object: "an object"
    }
  }
}

extension JSON: Hashable {
  public static func == (a: JSON, b: JSON) -> Bool {
    switch (a, b) {
    case (.null, .null): true
    case (.bool(let a), .bool(let b)): a == b
    case (.int(let a), .int(let b)): a == b
    case (.double(let a), .double(let b)): a == b
    case (.string(let a), .string(let b)): a.isExactly(b)
    case (.array(let a), .array(let b)): a == b
    case (.object(let a), .object(let b)): a == b
    default: false
    }
  }

  public func hash(into hasher: inout Hasher) {
    switch self {
    case .null: hasher.combine(0 as UInt8)
    case .bool(let value):
      hasher.combine(1 as UInt8)
      hasher.combine(value)
    case .int(let value):
      hasher.combine(2 as UInt8)
      hasher.combine(value)
    case .double(let value):
      hasher.combine(3 as UInt8)
      hasher.combine(value)
    case .string(let value):
      hasher.combine(4 as UInt8)
      value.hashExactly(into: &hasher)
    case .array(let value):
      hasher.combine(5 as UInt8)
      hasher.combine(value)
    case .object(let value):
      hasher.combine(6 as UInt8)
      hasher.combine(value)
    }
  }
}

extension JSON: ExpressibleByStringLiteral, ExpressibleByIntegerLiteral, ExpressibleByFloatLiteral,
  ExpressibleByBooleanLiteral, ExpressibleByArrayLiteral, ExpressibleByDictionaryLiteral, ExpressibleByNilLiteral
{
  @inlinable public init(stringLiteral value: String) { self = .string(value) }
  @inlinable public init(integerLiteral value: Int64) { self = .int(value) }
  @inlinable public init(floatLiteral value: Double) { self = .double(value) }
  @inlinable public init(booleanLiteral value: Bool) { self = .bool(value) }
  @inlinable public init(arrayLiteral elements: JSON...) { self = .array(elements) }
  public init(dictionaryLiteral elements: (String, JSON)...) {
    self = .object(JSONObject(members: elements.map { (key: $0, value: $1) }))
  }
  @inlinable public init(nilLiteral: ()) { self = .null }
}
