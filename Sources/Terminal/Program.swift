/// Metadata about this program.
package enum Program {
  /// The version reported by `--version`, the manual page, the metrics, cluster membership and exports.
  package static let version = "0.7.0"
}
