// Knows which programs stop reading a pipe before its end, and how the programs before them take that.

extension ShellCommands {
  /// The programs that SIGPIPE kills. Others may ignore the signal and exit with any status, as Python and curl do.
  private static let killedBySignal = Set(
    """
    awk cat cut df docker du echo egrep find fold grep gunzip gzip journalctl kubectl ls podman printf ps sed seq sort \
    tac tail tee tr uniq wc yes zcat
    """.split(separator: " ").map { Word($0.utf8) })

  /// Whether a stage may exit successfully before the end of its input.
  func leavesEarly(_ stage: Stage) -> Bool {
    var (pending, seen) = ([stage.commands], Set<Word>())
    while let commands = pending.popLast() {
      for words in all[commands] {
        if Self.leavesEarly(words, isNested: !stage.isSimple || !seen.isEmpty) { return true }
        if let body = functions[words[0]], seen.insert(words[0]).inserted { pending.append(body) }
      }
    }
    return false
  }

  /// The program may follow others that start it, such as `sudo` or `timeout`.
  private static func leavesEarly(_ words: [Word], isNested: Bool) -> Bool {
    for (index, word) in words.enumerated() where word.count <= 64 {
      let arguments = words[(index + 1)...]
      func hasArgument(_ test: (Word) -> Bool) -> Bool { arguments.contains(where: test) }
      switch String(decoding: fileName(of: word), as: UTF8.self) {
      case "head", "cmp": return true
      case "read": if index == 0 || isNested { return true }
      case "grep", "egrep", "fgrep", "zgrep", "rg": return hasArgument(endsSearch)
      case "sed": return hasArgument { $0.contains { $0 | 0x20 == UInt8(ascii: "q") } }
      case "awk", "gawk", "mawk": return hasArgument { $0.contains("exit".utf8) }
      case "dd": return hasArgument { $0.starts(with: "count=".utf8) }
      default: break
      }
    }
    return false
  }

  private static func endsSearch(_ option: Word) -> Bool {
    guard option.first == UInt8(ascii: "-") else { return false }
    guard option.starts(with: "--".utf8) else { return option.contains(where: "qmlL".utf8.contains) }
    return ["--quiet", "--silent", "--max-count", "--files-with"].contains { option.starts(with: $0.utf8) }
  }

  func isKilledBySignal(_ stage: Stage) -> Bool { program(of: stage).map(Self.killedBySignal.contains) ?? false }

  /// Whether only its reader can end a stage.
  func isEndless(_ stage: Stage) -> Bool {
    all[stage.commands].joined().contains { word in
      ["yes", "tail", "journalctl", "logs", "urandom", "zero"].contains {
        Self.fileName(of: word).elementsEqual($0.utf8)
      }
    }
  }

  /// The name of a simple stage's program; `nil` for a function.
  func program(of stage: Stage) -> Word? {
    guard stage.isSimple, let word = all[stage.commands].last?.first(where: { !$0.contains(UInt8(ascii: "=")) }),
      functions[word] == nil
    else { return nil }
    return Word(Self.fileName(of: word))
  }

  private static func fileName(of path: Word) -> ArraySlice<UInt8> {
    path[(path.lastIndex(of: UInt8(ascii: "/")).map { $0 + 1 } ?? 0)...]
  }
}
