import JobModel
import Logging

/// Why a request to PostgreSQL failed.
enum PostgresError: Error, Hashable, Sendable, CustomStringConvertible {
  /// There is no connection; nothing was sent.
  case notConnected(String)
  /// The connection ended while the request was in flight; the outcome is unknown.
  case lost(String)
  /// The request timed out. The connection stays open, and the server may still execute the request.
  case unanswered(String)
  /// The server refused a statement, and nothing of its transaction was done, unless `isInDoubt` is true.
  /// - Parameter state: SQLSTATE, five characters (PostgreSQL documentation, appendix A).
  case refused(state: String, message: String)

  var description: String {
    switch self {
    case .notConnected(let reason), .lost(let reason), .unanswered(let reason): reason
    case .refused(let state, let message):
      isFenced
        ? "this connection may no longer write: it was replaced, the lease was deleted, or the schema is too new"
        : "\(message) (SQLSTATE \(state))"
    }
  }

  /// A valid statement changed no row.
  static let hadNoEffect = PostgresError.refused(
    state: SQLState.noData, message: "a write had no effect; check the triggers and row security policies")

  /// Collapses a message from libpq or the server into one line, for logs and responses.
  static func inOneLine(_ words: String) -> String {
    let lines = words.split(whereSeparator: \.isNewline).map { line in
      line.split { $0.unicodeScalars.allSatisfy { $0.value <= 0x20 || $0.value == 0x7f } }.joined(separator: " ")
    }
    return lines.filter { !$0.isEmpty }.joined(separator: "; ")
  }

  /// The SQLSTATE; `nil` unless the server refused a statement.
  var state: String? { if case .refused(let state, _) = self { state } else { nil } }

  /// Whether an immediate retry may succeed: serialization failure, deadlock or lock timeout.
  var isConflict: Bool {
    state == SQLState.serializationFailure || state == SQLState.deadlockDetected || state == SQLState.lockNotAvailable
  }

  /// Whether the connection or the server is at fault, so that the statement may succeed later or on another server.
  ///
  /// For example, the connection is missing or lost, or the server is shutting down, starting, out of connections, or
  /// read-only (a standby). A timeout does not count.
  var isOutage: Bool {
    guard let state else { return !isUnanswered }
    return [
      SQLState.readOnlyTransaction, SQLState.adminShutdown, SQLState.crashShutdown, SQLState.cannotConnectNow,
      SQLState.systemError, SQLState.ioError, SQLState.invalidStatementName, SQLState.duplicatePreparedStatement,
    ].contains(state)
      || state == SQLState.tooManyConnections || state.hasPrefix(SQLState.connectionExceptionClass)
  }

  /// Whether the role lacks a privilege, or has access to no schema.
  var isAboutPrivileges: Bool { state == SQLState.insufficientPrivilege || state == SQLState.invalidSchemaName }

  var isDiskFull: Bool { state == SQLState.diskFull }

  /// Whether the server is out of disk space or memory. Reconnecting would not help.
  var isShortage: Bool {
    state.map { $0.hasPrefix(SQLState.insufficientResourcesClass) && $0 != SQLState.tooManyConnections } ?? false
  }

  /// Whether the server or the role has reached its connection limit. libpq gives no SQLSTATE for a rejected
  /// connection, so this matches the message, in English only.
  var isOutOfConnections: Bool {
    guard case .notConnected(let reason) = self else { return state == SQLState.tooManyConnections }
    return ["too many connections", "too many clients", "connection slots are reserved"].contains(
      where: reason.contains)
  }

  /// The log fields for a failure to connect.
  var connectFailure: Logger.Metadata {
    isOutOfConnections ? ["reason": "\(self)", "remedy": "\(ConnectionUsage.remedy)"] : ["reason": "\(self)"]
  }

  var isUnanswered: Bool { if case .unanswered = self { true } else { false } }

  /// Whether the statement timed out waiting for a lock.
  var isLockTimeout: Bool { state == SQLState.lockNotAvailable }

  /// Whether the transaction's outcome is unknown: a lost connection, a timeout or SQLSTATE 40003.
  var isInDoubt: Bool {
    switch self {
    case .lost, .unanswered: true
    case .refused(let state, _): state == SQLState.statementCompletionUnknown
    case .notConnected: false
    }
  }

  /// Whether the statement is valid and may succeed later: cancellation, lock timeout, missing privilege or internal
  /// error.
  var isTransient: Bool {
    [SQLState.queryCanceled, SQLState.lockNotAvailable, SQLState.insufficientPrivilege, SQLState.internalError]
      .contains(state ?? "")
  }

  /// Whether a `Statement.fence` aborted the transaction: this connection may no longer write (`Batch`), or another
  /// node applied a schema migration first.
  var isFenced: Bool {
    if case .refused(SQLState.invalidTextRepresentation, let message) = self {
      message.contains(Statement.fenceName) && !isContended
    } else {
      false
    }
  }
  /// Whether another node created the same table concurrently, in a database without advisory locks.
  var isDuplicate: Bool { state == SQLState.uniqueViolation || state == SQLState.duplicateTable }
  /// Whether a table or column is missing, so that the schema is not the expected one.
  var isMissingTableOrColumn: Bool { state == SQLState.undefinedTable || state == SQLState.undefinedColumn }
}

extension JobStoreError {
  /// The `unavailable` error for a failed request, or with `nil` for a missing connection.
  static func database(_ error: PostgresError?) -> JobStoreError {
    .unavailable("the database is not available: \(error?.description ?? "not connected")")
  }
}
