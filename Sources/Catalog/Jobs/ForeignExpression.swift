/// Text that a shell or a workflow of GitHub Actions would evaluate, but that a job gets as it is.
package enum ForeignExpression: Sendable {
  /// `$(…)`
  case command
  /// `${{ … }}`, with the name before its first dot.
  case workflow(context: String)

  private static let contexts = ["secrets", "github", "env", "vars", "inputs", "matrix", "steps", "needs", "runner"]

  /// Finds one, and prefers one that `namesWorkflowContext`.
  package init?(in text: String, countsCommands: Bool) {
    var (rest, countsCommands) = (text.utf8[...], countsCommands)
    var other: ForeignExpression?
    while let sign = rest.firstIndex(of: UInt8(ascii: "$")) {
      rest = rest[sign...].dropFirst()
      if countsCommands, rest.first == UInt8(ascii: "(") {
        if rest.contains(UInt8(ascii: ")")) {
          self = .command
          return
        }
        countsCommands = false
      }
      guard rest.starts(with: "{{".utf8) else { continue }
      let inner = rest.dropFirst(2).drop { $0 == UInt8(ascii: " ") }
      if let context = Self.contexts.first(where: { inner.starts(with: "\($0).".utf8) }) {
        self = .workflow(context: context)
        return
      }
      other = .workflow(context: "")
    }
    guard let other else { return nil }
    self = other
  }

  /// Whether it reads something that only a workflow has.
  package var namesWorkflowContext: Bool { if case .workflow(let context) = self { !context.isEmpty } else { false } }

  package var explanation: String {
    switch self {
    case .command: "$(…) is not evaluated, so the job would get that text; compute the value in the command"
    case .workflow("secrets"):
      "${{ … }} is not evaluated, so the job would get that text; pass a secret with secret_env: {VARIABLE: NAME}"
    case .workflow: "${{ … }} is not evaluated, so the job would get that text; use a variable in the command"
    }
  }

  /// Whether a warning is one of these explanations.
  package static func isExplained(by warning: String) -> Bool {
    [command, workflow(context: "secrets"), workflow(context: "")].contains { warning.hasSuffix($0.explanation) }
  }
}
