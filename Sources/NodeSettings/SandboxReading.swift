import Execution
import Terminal

extension SettingKind<SandboxSettings?> {
  /// `true` for the default sandbox, an object to override its defaults, or `false` for none.
  static let sandbox = SettingKind<SandboxSettings?>(
    expected: expectation,
    read: { node, path, findings in
      // The value is itself optional: `.some(nil)` means no sandbox, while a plain `nil` means an invalid setting.
      if let isOn = node.asBool { return .some(isOn ? SandboxSettings() : nil) }
      let parsed = node.asString.flatMap { SettingNode.parsedText($0, source: node.source) } ?? node
      guard case .object(let members) = parsed.value else {
        findings.problem(path, "expected \(expectation), got \(node.shown)", node.source)
        return nil
      }
      var settings = SandboxSettings()
      for (key, member) in members where !member.isNull {
        let place = "\(path).\(key)"
        switch key {
        case "network": settings.hasNetwork = SettingKind<Bool>.bool.read(member, place, findings) ?? false
        case "read":
          let kind = SettingKind<[String]>.list(of: .absolutePath, what: "absolute paths")
          settings.readablePaths = kind.read(member, place, findings) ?? []
        case "tmp_bytes":
          let kind = SettingKind<Int>.bytes((1 << 20)...(1 << 40))
          settings.memoryBytes = kind.read(member, place, findings) ?? settings.memoryBytes
        default:
          let hint = didYouMean(key, among: keys) ?? "valid keys: \(keys.joined(separator: ", "))"
          findings.problem(place, "unknown key; \(hint)", member.source)
        }
      }
      return .some(settings)
    },
    show: { settings in
      guard let settings else { return .bool(false) }
      return [
        "network": .bool(settings.hasNetwork), "read": .array(settings.readablePaths.map { .string($0) }),
        "tmp_bytes": .int(Int64(settings.memoryBytes)),
      ]
    })

  private static let expectation = "true, false, or an object with \"network\", \"read\" or \"tmp_bytes\""
  private static let keys = ["network", "read", "tmp_bytes"]
}

extension SettingKind<String> {
  /// A normalized absolute path: no `.`, `..` or empty components.
  static let absolutePath = string("an absolute path such as \"/opt/tool\"") { path in
    let parts = path.split(separator: "/", omittingEmptySubsequences: false).dropFirst()
    let isPlain = path.hasPrefix("/") && !parts.isEmpty && !parts.contains { ["", ".", ".."].contains($0) }
    return isPlain && !path.utf8.contains(0)
  }
}
