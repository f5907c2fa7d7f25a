/// The structure of a bash script: its simple commands with their quotes removed, and where its pipelines are.
/// It expands nothing.
package struct ShellCommands {
  package typealias Word = [UInt8]

  /// One member of a pipeline.
  struct Stage {
    /// Byte offsets in the script.
    let bytes: Range<Int>
    /// Its simple commands in `all`, including nested ones. A simple stage's own is the last.
    let commands: Range<Int>
    let isSimple: Bool
    /// Whether `|&` follows it.
    var pipesErrors = false
  }

  struct Pipeline {
    let stages: [Stage]
    /// Whether it is a whole statement that ends with `&`.
    var isBackground = false

    var bytes: Range<Int> { stages[0].bytes.lowerBound..<stages[stages.count - 1].bytes.upperBound }
  }

  package internal(set) var all: [[Word]] = []
  /// The first `&>` or `&>>`, which only bash takes as one operator.
  package internal(set) var combinedRedirection: String?
  /// The first word with a URL's query in the middle of which an `&` ends the command.
  package internal(set) var unquotedQuery: Word?
  /// Those with several stages, inner ones first.
  var pipelines: [Pipeline] = []
  /// The names of its functions.
  var functions: Set<Word> = []
  /// Where the statements end that only assign by arithmetic, such as `((count++))`.
  var counterEnds: [Int] = []
  /// The statements `wait` for what an earlier statement of their list has killed.
  var waitsAfterKill: [Range<Int>] = []
  /// The commands `source`, `.`, `eval` and `trap`, without the redirections that follow them.
  var loads: [Range<Int>] = []
  /// Where the name `BASH_SOURCE` is expanded.
  var sourceReferences: [Range<Int>] = []
  /// The number of statements at any depth. `a && b` is one.
  var statementCount = 0
  /// Where the last statement of the top level begins.
  var lastStatement: Int?
  /// Where parsing stopped, if the script has a syntax error or a form that this type does not know.
  var errorOffset: Int?

  init() {}

  /// Never fails: of a broken script, it has the commands before the error.
  package init(_ script: String) { self.init(Array(script.utf8)) }

  init(_ script: [UInt8]) {
    var parser = ShellParser(script)
    self = parser.parse()
  }

  /// Whether a word has the form `NAME=value`.
  package static func isAssignment(_ word: Word) -> Bool {
    let name = word.prefix(while: \.isNameByte)
    return !name.isEmpty && word.dropFirst(name.count).first == UInt8(ascii: "=")
  }
}

extension UInt8 {
  /// Whether it can be part of a variable's name.
  package var isNameByte: Bool { (0x30...0x39).contains(self) || (0x61...0x7A).contains(self | 0x20) || self == 0x5F }
}
