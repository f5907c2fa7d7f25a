import ExactText
import JSONRPC
import Supervisor
import TLS
import Terminal

/// Typed access to the members of a JSON object in an export line.
struct ExportFields {
  let object: JSONObject
  private let label: String

  /// - Parameter label: what error messages call the object.
  init(_ json: JSON, _ label: String) throws(ExportLineError) {
    guard case .object(let object) = json else {
      throw ExportLineError(reason: "is damaged: \(label) is not an object")
    }
    self.object = object
    self.label = label
  }

  func invalid(_ key: String) -> ExportLineError {
    ExportLineError(reason: "is not valid: \(label) has no valid \(quoted(key))")
  }

  /// Returns the converted value of a member, or throws if the conversion gave `nil`.
  func require<Value>(_ key: String, _ value: Value?) throws(ExportLineError) -> Value {
    guard let value else { throw invalid(key) }
    return value
  }

  /// Returns the result of `read`, or `nil` if the member is missing or null.
  func optional<Value>(
    _ key: String, _ read: (_ key: String) throws(ExportLineError) -> Value
  ) throws(ExportLineError) -> Value? {
    object[key]?.isNull == false ? try read(key) : nil
  }

  func text(_ key: String) throws(ExportLineError) -> String { try require(key, object[key]?.stringValue) }

  /// Reads a non-negative integer.
  func integer(_ key: String) throws(ExportLineError) -> Int64 {
    guard let number = object[key]?.intValue, number >= 0 else { throw invalid(key) }
    return number
  }

  /// Reads an enum case by its raw value.
  func word<Word: CaseIterable & RawRepresentable<String>>(_ key: String) throws(ExportLineError) -> Word {
    try require(key, Word(exactly: text(key)))
  }

  func number(_ key: String) throws(ExportLineError) -> Double { try require(key, object[key]?.doubleValue) }

  func bool(_ key: String) throws(ExportLineError) -> Bool { try require(key, object[key]?.boolValue) }

  func time(_ key: String) throws(ExportLineError) -> Timestamp {
    try require(key, Timestamp(rfc3339: text(key)))
  }

  func name<N: Name>(_ key: String) throws(ExportLineError) -> N {
    let text = try text(key)
    do throws(InvalidName) { return try N(text) } catch {
      throw ExportLineError(reason: "is not valid: \(key) of \(label) \(error.reason)")
    }
  }

  func bytes(_ key: String) throws(ExportLineError) -> [UInt8] {
    try require(key, Base64.decode(text(key)))
  }

  func fields(_ key: String) throws(ExportLineError) -> ExportFields {
    try ExportFields(require(key, object[key]), "\(label)'s \(key)")
  }

  func list(_ key: String) throws(ExportLineError) -> [ExportFields] {
    try require(key, object[key]?.arrayValue).map { element throws(ExportLineError) in
      try ExportFields(element, "one of \(label)'s \(key)")
    }
  }

  /// Reads environment variables without validating their names, since older versions accepted more.
  func variables(_ key: String) throws(ExportLineError) -> [VariableName: String] {
    var variables: [VariableName: String] = [:]
    for (name, value) in object[key]?.objectValue?.members ?? [] {
      guard case .string(let text) = value else { throw invalid(key) }
      variables[VariableName(trusted: name)] = text
    }
    return variables
  }
}
