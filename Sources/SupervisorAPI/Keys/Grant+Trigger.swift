import ExactText
import JSONRPC
import Supervisor

// A trigger-only key has no scope and no runner, so a method refuses it unless it passes `orTrigger`. It then reaches
// jobs only through `Grant.jobs`, which goes by their `RunMark`.

extension Grant {
  /// Any other field of `template.run`, including a future one, is refused.
  private static let triggerFields = ["secret", "name", "params", "id", "traceparent"]

  /// Checks a call of `template.run`, and returns the grant under which its jobs are created.
  func starting(_ name: TemplateName, _ params: Params) throws(JSONRPCError) -> Grant {
    guard templates != nil else { return self }
    let grant = try using(name)
    // A bound caller is checked with each job.
    let allowed = Self.triggerFields + (caller == nil ? [] : ["caller_id"])
    for (field, value) in params.object.members where !allowed.containsExactly(field) {
      guard value.isNull || value == .bool(false) else {
        throw .unauthorized("a trigger-only key can set only the parameters and the id of a run, not \(field)")
      }
    }
    guard let id = try params.optionalString("id") else { return grant }
    guard Self.isInNamespace(id, of: name) else {
      throw .unauthorized("with a trigger-only key, the id must begin with \"\(name):\" and contain no \"@\"")
    }
    if let hazard = Self.hazard(in: id) {
      throw .unauthorized("with a trigger-only key, the id must not contain \(hazard), since scripts may use it")
    }
    return grant
  }

  /// Lets a trigger-only key reach all runners on behalf of one of its templates. Other grants are unchanged.
  func using(_ name: TemplateName) throws(JSONRPCError) -> Grant {
    guard let templates else { return self }
    guard templates.contains(name) else { throw .unauthorized("the key has no access to template \"\(name)\"") }
    return Grant(runners: nil, caller: caller, label: label, templates: [name], generations: generations)
  }

  /// Checks a call of `jobs.query`, whose results must still be filtered by `jobs`. Without this check, the cursors
  /// would reveal other jobs.
  func listing(_ params: Params, in registry: RunnerRegistry) async throws(JSONRPCError) -> Grant {
    guard let templates else { return self }
    let context = try params.optionalString("context_id") ?? ""
    if let name = templates.first(where: { Self.isInNamespace(context, of: $0) }) { return try using(name) }
    // A schedule or another key may have chosen the id.
    guard let id = try? JobID(context), let mark = try? await registry.jobs.details(id, of: jobs).record.job.runMark,
      mark.role == .closing
    else {
      throw .unauthorized("a trigger-only key can list only the steps of its runs; give a run's id as the context")
    }
    return try using(TemplateName(trusted: mark.template.rawValue))
  }

  /// Names what a script would not take literally in a path or a command. It may also strip the template's prefix.
  private static func hazard(in id: String) -> String? {
    for (previous, scalar) in zip(" \(id)".unicodeScalars, id.unicodeScalars) {
      // Only at the start of a word does a shell take these for a comment or a home directory.
      let isInWord = previous.isASCII && (previous.properties.isAlphabetic || ("0"..."9").contains(previous))
      if isInWord, scalar == "#" || scalar == "~" { continue }
      if scalar.properties.isWhitespace { return "white space" }
      if ##"!"#$&'()*;<>?[\]`{|}~"##.unicodeScalars.contains(scalar) { return "the character \(scalar)" }
    }
    let segments = id.utf8.split { "/:".utf8.contains($0) }
    return segments.contains { $0.elementsEqual("..".utf8) } ? "the segment \"..\"" : nil
  }

  /// A template's name has no colon, so no two namespaces overlap. An id with "@" could be that of a scheduled run.
  private static func isInNamespace(_ id: String, of name: TemplateName) -> Bool {
    id.utf8.starts(with: "\(name):".utf8) && !id.utf8.contains(UInt8(ascii: "@"))
  }
}
