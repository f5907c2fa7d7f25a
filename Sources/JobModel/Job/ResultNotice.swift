/// The stored result of a job whose standard output is too large for any response, and is therefore only in its log.
package enum ResultNotice {
  private static let prefix = "[output too large for a result: "

  /// - Parameter end: the last lines of the output.
  package static func text(bytes: Int, end: String) -> String {
    "\(prefix)\(bytes) bytes; read it with job.logs]\n\(end)"
  }

  /// Whether a result looks like a notice. A job may also have printed one itself.
  package static func matches(_ text: String) -> Bool { text.utf8.starts(with: prefix.utf8) }
}
