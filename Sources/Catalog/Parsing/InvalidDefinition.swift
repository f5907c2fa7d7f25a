import ExactText
import JSONRPC
import Terminal

/// A mistake in a file of definitions.
package struct InvalidDefinition: Error {
  /// Such as `steps.build.after`.
  package let path: String
  package let message: String

  init(_ path: String, _ message: String) { (self.path, self.message) = (path, message) }

  package static func refuseKeys(of object: JSONObject, otherThan keys: [String], at prefix: String = "") throws(Self) {
    guard let key = object.keys.first(where: { !keys.containsExactly($0) }) else { return }
    throw Self(prefix + key, "unknown key; \(didYouMean(key, among: keys) ?? "use " + keys.joined(separator: ", "))")
  }
}
