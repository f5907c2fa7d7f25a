import JSONRPC

extension JSONObject {
  func value(at path: ArraySlice<String>) -> JSON? {
    path.reduce(JSON?.some(.object(self))) { $0?[$1] }
  }

  /// Creates the objects on the way.
  mutating func set(_ value: JSON?, at path: ArraySlice<String>) {
    guard let key = path.first else { return }
    guard path.count > 1 else {
      self[key] = value
      return
    }
    var inner = self[key]?.objectValue ?? [:]
    inner.set(value, at: path.dropFirst())
    self[key] = .object(inner)
  }
}
