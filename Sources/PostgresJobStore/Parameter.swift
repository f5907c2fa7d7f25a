import JobModel

/// A value bound to a statement: a scalar, or an array that holds one column of many rows.
///
/// Values use PostgreSQL's binary format, so a payload may hold any byte and nothing needs quoting (PostgreSQL
/// documentation, "Message Data Types", and the send and receive functions of each type).
struct Parameter: Sendable {
  private enum TypeOID {
    static let bool: UInt32 = 16
    static let bytea: UInt32 = 17
    static let int8: UInt32 = 20
    static let text: UInt32 = 25
    static let float8: UInt32 = 701
    static let timestamptz: UInt32 = 1184
    static let boolArray: UInt32 = 1000
    static let byteaArray: UInt32 = 1001
    static let textArray: UInt32 = 1009
    static let int8Array: UInt32 = 1016
    static let float8Array: UInt32 = 1022
    static let timestamptzArray: UInt32 = 1185
  }

  /// The type's object identifier (catalog pg_type), the same in every server.
  let type: UInt32
  /// `nil` for NULL.
  let bytes: [UInt8]?

  static func text(_ value: String?) -> Parameter { Parameter(type: TypeOID.text, bytes: value.map { Array($0.utf8) }) }
  static func data(_ value: [UInt8]?) -> Parameter { Parameter(type: TypeOID.bytea, bytes: value) }
  static func int(_ value: Int64?) -> Parameter { Parameter(type: TypeOID.int8, bytes: value.map(bigEndian)) }
  static func bool(_ value: Bool) -> Parameter { Parameter(type: TypeOID.bool, bytes: [value ? 1 : 0]) }
  static func double(_ value: Double) -> Parameter {
    Parameter(type: TypeOID.float8, bytes: bigEndian(value.bitPattern))
  }
  /// Milliseconds since 1970.
  static func time(_ value: Int64?) -> Parameter { Parameter(type: TypeOID.timestamptz, bytes: value.map(timeBytes)) }

  static func texts(_ values: [String?]) -> Parameter {
    array(TypeOID.textArray, of: TypeOID.text, values) { Array($0.utf8) }
  }
  static func names(_ values: some Sequence<some Name>) -> Parameter { texts(values.map { $0.rawValue }) }
  static func datas(_ values: [[UInt8]?]) -> Parameter { array(TypeOID.byteaArray, of: TypeOID.bytea, values) { $0 } }
  static func ints(_ values: [Int64?]) -> Parameter { array(TypeOID.int8Array, of: TypeOID.int8, values, bigEndian) }
  static func bools(_ values: [Bool?]) -> Parameter {
    array(TypeOID.boolArray, of: TypeOID.bool, values) { [$0 ? 1 : 0] }
  }
  static func doubles(_ values: [Double]) -> Parameter {
    array(TypeOID.float8Array, of: TypeOID.float8, values) { bigEndian($0.bitPattern) }
  }
  static func times(_ values: [Int64?]) -> Parameter {
    array(TypeOID.timestamptzArray, of: TypeOID.timestamptz, values, timeBytes)
  }

  /// Encodes a one-dimensional array with lower bound 1.
  ///
  /// The header has the number of dimensions (0 if empty), a has-NULL flag, the element type, and each dimension's size
  /// and lower bound. Each element follows its length, which is -1 for NULL.
  private static func array<Value>(
    _ type: UInt32, of element: UInt32, _ values: [Value?], _ encode: (Value) -> [UInt8]
  ) -> Parameter {
    guard !values.isEmpty else {
      return Parameter(type: type, bytes: bigEndian(Int32(0)) + bigEndian(Int32(0)) + bigEndian(element))
    }
    var bytes: [UInt8] = []
    for word in [1, values.contains { $0 == nil } ? 1 : 0] as [Int32] { bytes += bigEndian(word) }
    bytes += bigEndian(element) + bigEndian(Int32(values.count)) + bigEndian(Int32(1))
    bytes.reserveCapacity(bytes.count + 12 * values.count)
    func appendLength(_ length: Int32) { withUnsafeBytes(of: length.bigEndian) { bytes.append(contentsOf: $0) } }
    for value in values {
      guard let value else {
        appendLength(-1)
        continue
      }
      let encoded = encode(value)
      appendLength(Int32(encoded.count))
      bytes += encoded
    }
    return Parameter(type: type, bytes: bytes)
  }

  private static func bigEndian<Number: FixedWidthInteger>(_ value: Number) -> [UInt8] {
    withUnsafeBytes(of: value.bigEndian, Array.init)
  }

  /// 2000-01-01, from which PostgreSQL counts microseconds, in milliseconds since 1970.
  static let epochMilliseconds: Int64 = 946_684_800_000
  private static func timeBytes(_ milliseconds: Int64) -> [UInt8] {
    bigEndian((milliseconds &- epochMilliseconds) &* 1000)
  }
}

/// One statement of a transaction.
struct Statement: Sendable {
  /// The name under which it is prepared, once per connection. With `nil` it is planned for its parameters each time.
  var name: String?
  var sql: String
  var parameters: [Parameter] = []

  static let begin = Statement(name: "begin", sql: "BEGIN")
  static let commit = Statement(name: "commit", sql: "COMMIT")
  /// Makes the transaction commit without waiting for a standby.
  ///
  /// It is for writes to `hero_nodes`. A commit that waits for a lost standby would keep a lease's row locked, and so
  /// block the renewals of that lease. This is safe: writes that depend on this one come later in the WAL, so they
  /// cannot reach a standby first.
  static let localCommit = Statement(name: "local", sql: "SET LOCAL synchronous_commit = local")
  /// The prefix of the error message with which a `fence` statement fails. It also appears in the database's log.
  static let fenceName = "hero-supervisor fence"

  /// Returns a statement that aborts its transaction if `query` finds no row, with SQLSTATE 22P02 and a message that
  /// names the fence. Standard SQL cannot raise an error directly, so it casts the message to a number.
  static func fence(name: String? = nil, _ reason: String, unless query: String, _ parameters: [Parameter]) -> Statement
  {
    Statement(
      name: name,
      sql: """
        SELECT CASE WHEN count(*) > 0 THEN 1
          ELSE CAST('\(fenceName): \(reason) ' || CAST(count(*) AS TEXT) AS BIGINT) END FROM (\(query)) AS fence
        """, parameters: parameters)
  }

  static let rollback = Statement(name: nil, sql: "ROLLBACK")
}
