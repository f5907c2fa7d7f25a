import Terminal

/// What a command's result lacks. That fails the command, or is a warning with `--allow-partial`.
struct Shortfall: Sendable {
  private var gaps: [String] = []
  private var hints: [String] = []
  private var isAllowed = false

  /// Nothing is missing.
  init() {}

  /// - Parameter hint: how to get the whole result.
  init(_ gaps: [String], hint: String? = nil, isAllowed: Bool) {
    (self.gaps, hints, self.isAllowed) = (gaps, hint.map { [$0] } ?? [], isAllowed)
  }

  func check() throws(CommandFailure) {
    guard let first = gaps.first else { return }
    if isAllowed { return StandardStreams.warn(gaps) }
    throw .failed(first, hints: gaps.dropFirst() + hints + ["--allow-partial accepts an incomplete result"])
  }

  /// Does the part of the work that is possible first. If that fails too, both are reported.
  func check(after work: () async throws -> Void) async throws {
    do { try await work() } catch {
      do throws(CommandFailure) { try check() } catch { StandardStreams.error(error.rendered) }
      throw error
    }
    try check()
  }
}
