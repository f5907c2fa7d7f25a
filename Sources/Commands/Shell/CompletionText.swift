import ArgumentParser
import NodeSettings
import Terminal

/// Encodes names, which any submitter may have chosen, so that a shell's completion script takes them as text.
///
/// This is done here and not in the scripts, because installed scripts outlive an upgrade.
enum CompletionText {
  /// The shell whose completion script started this process, if any.
  static var shell: CompletionShell? { processEnvironment()["SAP_SHELL"].flatMap(CompletionShell.init(rawValue:)) }

  /// Returns a line for each name that can be offered safely. The others must be typed.
  static func lines(_ names: [String]) -> [String] {
    let shell = shell
    return names.compactMap { name in
      let scalars = name.unicodeScalars
      // These would become an option or a home directory, or control the terminal.
      if scalars.first == "-" || scalars.first == "~" || scalars.contains(where: \.isUnprintable) { return nil }
      if shell == .fish { return name }
      // The script turns history expansion off, so zsh does not quote it.
      if shell == .zsh, scalars.contains("!") { return nil }
      // `_describe` takes what follows a colon for a description.
      if shell == .zsh { return scalars.map { $0 == ":" || $0 == "\\" ? "\\\($0)" : String($0) }.joined() }
      // `compgen -W` expands each line once. Bash then quotes what it inserts, except for substitutions.
      return scalars.contains { $0 == "$" || $0 == "`" } ? nil : shellWord(name)
    }
  }
}

extension CompletionKind {
  /// Completes with the names that `fetch` returns for the words typed so far.
  static func names(_ fetch: @escaping @Sendable ([String]) async -> [String]) -> CompletionKind {
    .custom { words, _, _ in CompletionText.lines(await fetch(words)) }
  }
}
