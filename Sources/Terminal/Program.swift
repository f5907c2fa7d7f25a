/// Metadata about this program.
package enum Program {
  /// The version reported by `--version`, `GET /health`, cluster membership and exports.
  package static let version = "0.1.0"
}
