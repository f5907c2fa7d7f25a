// Knows how common programs behave in a pipeline. An unknown program is assumed to leave early as a reader, and to
// survive SIGPIPE as a writer, which costs only time.

extension ShellCommands {
  /// The programs that SIGPIPE kills. Others may ignore the signal and exit with any status, as Python and curl do.
  private static let killedBySignal = names(
    """
    awk cat cut df docker du echo egrep find fold grep gunzip gzip journalctl kubectl ls podman printf ps sed seq sort \
    tac tail tee tr uniq wc yes zcat
    """)
  /// The programs whose purpose is to take all their input.
  private static let consumers = names(
    """
    base64 bzip2 cat column cut fold gunzip gzip logger mail md5sum mysql nl pigz psql rev sha1sum sha256sum sort tac \
    tail tee tr uniq wc xargs xz zcat zstd
    """)

  private static func names(_ list: String) -> Set<Word> { Set(list.split(separator: " ").map { Word($0.utf8) }) }

  /// Whether a stage can have done its work before the end of its input; `nil` if that is unknown.
  func leavesEarly(_ stage: Stage) -> Bool? {
    guard let program = program(of: stage) else { return nil }
    let arguments = all[stage.commands.upperBound - 1].drop(while: Self.isAssignment).dropFirst()
    func has(_ test: (Word) -> Bool) -> Bool { arguments.contains(where: test) }
    func has(_ word: String) -> Bool { has { $0.elementsEqual(word.utf8) } }
    func hasOption(_ letters: String, or names: String...) -> Bool {
      has { word in
        guard word.starts(with: "--".utf8) else {
          return word.first == UInt8(ascii: "-") && word.contains(where: letters.utf8.contains)
        }
        return names.contains { word.dropFirst(2).starts(with: $0.utf8) }
      }
    }
    // An expansion can supply an option or a whole script.
    var isOpen: Bool { stage.commands.count > 1 || has { $0.first == UInt8(ascii: "$") } }
    func verdict(_ isEarly: Bool, isInDoubt: Bool) -> Bool? { isEarly ? true : isInDoubt ? nil : false }
    switch String(decoding: program, as: UTF8.self) {
    case "head": return true
    case "grep", "egrep", "fgrep":
      return verdict(hasOption("qmlL", or: "quiet", "silent", "max-count", "files-with"), isInDoubt: isOpen)
    case "sed":
      return isOpen || hasOption("f", or: "file") || has { $0.contains { $0 | 0x20 == UInt8(ascii: "q") } }
        ? nil : false
    case "awk":
      let isUnusual = hasOption("f", or: "file") || has { $0.contains("nextfile".utf8) || $0.contains("BEGIN".utf8) }
      return verdict(has { $0.contains("exit".utf8) }, isInDoubt: isOpen || isUnusual)
    // In these forms they take no input at all, so a writer that they cut off has lost its data.
    case "ssh": return arguments.first?.elementsEqual("-n".utf8) == true ? false : nil
    case "docker", "podman", "kubectl":
      return (has("exec") || has("run")) && !has("compose") && !hasOption("i", or: "interactive", "stdin") ? false : nil
    default: return Self.consumers.contains(program) ? false : nil
    }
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

  func runs(_ name: String, in stage: Stage) -> Bool { program(of: stage)?.elementsEqual(name.utf8) == true }

  /// The name of a simple stage's program; `nil` for a function.
  private func program(of stage: Stage) -> Word? {
    guard stage.isSimple, let word = all[stage.commands].last?.first(where: { !Self.isAssignment($0) }),
      !functions.contains(word)
    else { return nil }
    return Word(Self.fileName(of: word))
  }

  private static func fileName(of path: Word) -> ArraySlice<UInt8> {
    path[(path.lastIndex(of: UInt8(ascii: "/")).map { $0 + 1 } ?? 0)...]
  }
}
