import ExactText

/// Builds the addresses of the dashboard's pages, for messages.
package struct DashboardLink: Sendable {
  private let base: String

  /// - Parameter base: the dashboard's URL, without a final slash.
  package init(_ base: String) { self.base = base }

  /// Returns the address of a view, or of the item with this name in it.
  package func to(_ view: String, _ name: String? = nil) -> String {
    "\(base)/#/\(view)" + (name.map { "/\(Self.percentEncoded($0))" } ?? "")
  }

  package func toJobs(of runner: String) -> String { "\(to("jobs"))?runner=\(Self.percentEncoded(runner))" }

  private static func percentEncoded(_ text: String) -> String {
    text.percentEncoded { $0.isLetter || $0.isNumber || "-_.".contains($0) }
  }
}
