import JSONRPC
import NodeSettings
import Terminal

/// Turns a webhook as users write it into API parameters. Files and variables are read here, never by a node.
enum WebhookEntry {
  /// - Parameter directory: what paths are relative to.
  static func resolve(
    _ entry: JSONObject, in directory: String, problem: (_ field: String, _ reason: String) -> CommandFailure
  ) throws(CommandFailure) -> JSONObject {
    var params = JSONObject()
    for (field, value) in entry.members {
      switch (field, value.stringValue) {
      case ("url", let text?), ("signing_secret", let text?):
        do throws(SecretReference.Failure) { params[field] = .string(try read(text, in: directory)) } catch {
          throw problem(field, error.reason)
        }
      case ("ca_file", let path?):
        guard !entry.keys.contains("ca") else { throw problem(field, "conflicts with ca") }
        do throws(CommandFailure) {
          params["ca"] = .string(try InputText(path.hasPrefix("/") ? path : "\(directory)/\(path)").text)
        } catch {
          throw problem(field, error.message)
        }
      default: params[field] = value
      }
    }
    if let secret = params["signing_secret"]?.stringValue, !secret.hasPrefix("whsec_") {
      StandardStreams.error("warning: Standard Webhooks libraries expect a signing secret of whsec_ and base64\n")
    }
    return params
  }

  /// Returns a file's entry as the API takes it. A field that cannot be read is reported, and gets a stand-in.
  /// - Parameter readsSecrets: if `false`, references to variables and files get stand-ins too.
  static func resolve(_ entry: JSONObject, at path: String, of file: DefinitionFile, readsSecrets: Bool) -> JSONObject {
    var entry = entry
    func replace(_ field: String) {
      entry[field] = field != "url" ? .none : entry["to"] == nil ? "https://example.com" : "smtp://example.com"
    }
    if entry["ca_file"] != nil { file.report.note("\(path).ca", at: file.report.place(of: "\(path).ca_file")) }
    if !readsSecrets { references(in: entry).forEach(replace) }
    while true {
      var failed = ""
      do throws(CommandFailure) {
        return try resolve(entry, in: file.directory) { field, reason in
          failed = field
          return .usage(reason)
        }
      } catch {
        file.report.add("\(path).\(failed)", error)
        replace(failed)
      }
    }
  }

  /// Returns the fields that name a variable or a file with a secret.
  static func references(in entry: JSONObject) -> [String] {
    ["url", "signing_secret"].filter { field in
      guard let text = entry[field]?.stringValue else { return false }
      if case .literal = SecretReference(text) { return false } else { return true }
    }
  }

  static func secretFiles(of entry: JSONObject, in directory: String) -> [String] {
    references(in: entry).compactMap { field in
      guard case .file(let path) = SecretReference(entry[field]?.stringValue ?? "") else { return nil }
      return path.hasPrefix("/") ? path : "\(directory)/\(path)"
    }
  }

  /// - Parameter definition: a webhook as a node returns it.
  static func warnIfPrivate(_ definition: JSON?, name: String, remedy: String) {
    guard let server = definition?["server"]?.stringValue, definition?["allow_private"]?.boolValue != true,
      HostPort.isPrivate(server: server)
    else { return }
    StandardStreams.error("warning: webhook \(name) cannot deliver to the private address \(server); \(remedy)\n")
  }

  private static func read(_ text: String, in directory: String) throws(SecretReference.Failure) -> String {
    let reference = SecretReference(text)
    if case .literal = reference { return text }
    let found = try reference.resolve(relativeTo: directory, environment: processEnvironment())
    if let warning = found.warning { StandardStreams.error("warning: \(warning)\n") }
    return found.secrets.map { $0.reveal() }.joined(separator: "\n")
  }
}
