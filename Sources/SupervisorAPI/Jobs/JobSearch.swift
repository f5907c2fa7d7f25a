import Glibc
import JSONRPC
import Supervisor

/// A search for a literal in the ids, payloads and errors of jobs. It filters one ordinary page, which bounds its work.
struct JobSearch: Sendable {
  private let needle: [UInt8]

  /// The most jobs, and roughly the most bytes, that one call examines.
  private static let pageJobs = 1000
  static let pageBytes = 2 << 20

  /// Parses the parameter `search`; returns `nil` without it.
  init?(_ params: Params) throws(JSONRPCError) {
    guard let text = try params.optionalString("search") else { return nil }
    guard (1...1024).contains(text.utf8.count) else {
      throw params.invalid("search", expected: "1 to 1024 bytes of text")
    }
    needle = Array(text.utf8)
  }

  /// Returns the next matches. The page may be empty although more follow.
  func page(_ query: JobQuery, from registry: RunnerRegistry) async throws(SupervisorError) -> RunnerRegistry.Page {
    var wide = query
    // No index serves `minimumAttempts`, so the store could read any number of jobs to apply it.
    (wide.limit, wide.minimumAttempts) = (Self.pageJobs, nil)
    wide.parts.formUnion([.payload, .error])
    return try await registry.query(wide).keeping(query.limit) {
      $0.attempt >= query.minimumAttempts ?? 0 && matches($0)
    }
  }

  private func matches(_ record: JobRecord) -> Bool {
    if case .error(let text)? = record.result, occurs(in: text) { return true }
    return occurs(in: record.job.id.rawValue) || occurs(in: record.job.payload)
  }

  private func occurs(in text: String) -> Bool {
    var text = text
    return text.withUTF8 { bytes in
      guard let base = bytes.baseAddress, bytes.count >= needle.count else { return false }
      return (0...bytes.count - needle.count).contains {
        base[$0] == needle[0] && memcmp(base + $0, needle, needle.count) == 0
      }
    }
  }
}
