import JSONRPC
import Supervisor
import Terminal

/// Prints the changes and warnings that `config.apply` has returned.
struct ChangeReport {
  let call: ApplyCall
  let client: ClientOptions
  let isDryRun: Bool

  /// Returns the warnings that it has printed.
  func show(_ result: JSON) async -> [JSON] {
    if client.json { StandardStreams.out(json: result) }
    let warnings = call.definitions.unanswered(result["warnings"]?.strings ?? []).map(JSON.string)
    let changes = result["changes"]?.elements ?? []
    for warning in warnings { StandardStreams.error("warning: \(warning.cell)\n") }
    let (shown, updated) = (Set(warnings), Set(changes.map { [$0["kind"], $0["name"]] }))
    let local = await call.definitions.warnings(on: call.node) {
      ["schedule", "service", "template"].contains($0) && updated.contains([.string($0), $1])
    }
    StandardStreams.warn(local.filter { !shown.contains(.string($0)) })
    for change in changes where change[cell: "kind"] == "webhook" {
      WebhookEntry.warnIfPrivate(change["after"], name: change[cell: "name"], remedy: "set allow_private: true")
    }
    for change in changes where !client.json {
      StandardStreams.out(change.cells("action", "kind", "name").joined(separator: " ") + "\n")
      Self.printDifference(change["before"], change["after"], path: [])
      for secret in change["secrets"]?.elements ?? [] { StandardStreams.out("  - secret: \(secret.text)\n") }
      for secret in change["stale_secrets"]?.elements ?? [] { StandardStreams.out("  ~ secret: \(secret.text)\n") }
    }
    for change in changes where isDryRun && change["restarts"] == true {
      StandardStreams.error("note: this would restart service \(change[cell: "name"]), one copy at a time\n")
    }
    return warnings
  }

  /// Call it once the changes are in force.
  func conclude(_ changes: [JSON]) async {
    if client.json { return }
    let count = counted(changes.count, "change")
    StandardStreams.out(
      (changes.isEmpty ? "no changes" : isDryRun ? "would apply \(count)" : "applied \(count)") + "\n")
    if isDryRun { return }
    await SchedulePlacement.report(
      runners: changes.compactMap(Self.newRunner), templates: changes.compactMap(Self.newTemplate), client)
  }

  /// Returns the template of a schedule that is new, or has got another.
  private static func newTemplate(in change: JSON) -> String? {
    let template = change["after"]?["template"]?.stringValue
    return template == change["before"]?["template"]?.stringValue ? nil : template
  }

  /// Returns the runner of a schedule that is new, or has got another.
  private static func newRunner(in change: JSON) -> String? {
    let runner = change["after"]?["job"]?["runner"]?.stringValue
    return runner == change["before"]?["job"]?["runner"]?.stringValue ? nil : runner
  }

  private static func printDifference(_ before: JSON?, _ after: JSON?, path: [String]) {
    guard before?.text != after?.text else { return }
    // An empty object means nothing, except where it declares a parameter.
    let isBareParameter =
      path.count == 2 && path[0] == "params" && [before?.text, after?.text].compactMap(\.self) == ["{}"]
    if !isBareParameter, before?.objectValue != nil || after?.objectValue != nil {
      let added = (after?.objectValue?.keys ?? []).filter { before?[$0] == nil }
      for key in (before?.objectValue?.keys ?? []) + added {
        printDifference(before?[key], after?[key], path: path + [key])
      }
      return
    }
    let (old, new) = (before?.stringValue ?? "", after?.stringValue ?? "")
    if old.utf8.contains(0x0A) || new.utf8.contains(0x0A) {
      StandardStreams.out("  \(old.isEmpty ? "+" : new.isEmpty ? "-" : "~") \(path.joined(separator: ".")):\n")
      return StandardStreams.out(LineDifference.lines(from: old, to: new).map { "    \($0)\n" }.joined())
    }
    for case (let sign, let value?) in [("-", before), ("+", after)] {
      // A job's timeout of 0 would read as no limit.
      let text = path == ["job", "timeout"] && value.doubleValue == 0 ? "the runner's default" : value.text
      StandardStreams.out("  \(sign) \(path.joined(separator: ".")): \(text)\n")
    }
  }
}
