import JSONRPC

/// Reads a configuration file so that it means the same in another directory.
package enum MovedSettings {
  /// Returns the settings with absolute paths for API keys, webhooks and executors' variables.
  package static func read(_ file: String, for destination: String) throws -> JSONObject {
    var settings = try ConfigurationText.parse(TextFile.decode(FileBytes.read(file).bytes)).objectValue ?? [:]
    let directory = "/" + DataDirectory.absolute(file).split(separator: "/").dropLast().joined(separator: "/")
    guard directory != destination else { return settings }
    for (key, value) in settings.members { settings[key] = rebased(value, at: [key], from: directory) }
    return settings
  }

  private static func rebased(_ json: JSON, at keys: [String], from directory: String) -> JSON {
    switch json {
    case .array(let elements): return .array(elements.map { rebased($0, at: keys, from: directory) })
    case .object(var object):
      for (key, value) in object.members { object[key] = rebased(value, at: keys + [key], from: directory) }
      return .object(object)
    case .string(let text):
      let isVariable = keys.count == 5 && keys[0] == "executors" && keys[4] == "file"
      if isVariable || keys == ["webhooks", "ca_file"] { return .string(absolutePath(text, relativeTo: directory)) }
      guard ["auth", "webhooks"].contains(keys[0]), case .file(let path) = SecretReference(text) else { return json }
      return .string("file:\(absolutePath(path, relativeTo: directory))")
    default: return json
    }
  }
}
