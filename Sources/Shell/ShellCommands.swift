/// The structure of a bash script: its simple commands with their quotes removed, and where its pipelines are.
/// It expands nothing and skips here-documents.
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

  package internal(set) var all: [[Word]] = []
  /// The first `&>` or `&>>`, which only bash takes as one operator.
  package internal(set) var combinedRedirection: String?
  /// The first word with a URL's query in the middle of which an `&` ends the command.
  package internal(set) var unquotedQuery: Word?
  /// Those with several stages, inner ones first.
  var pipelines: [[Stage]] = []
  /// The simple commands in each function.
  var functions: [Word: Range<Int>] = [:]
  /// Where the statements end that only assign by arithmetic, such as `((count++))`.
  var counterEnds: [Int] = []
  /// The number of statements at any depth. `a && b` is one.
  var statementCount = 0
  /// Where parsing stopped, if the script has a syntax error or a form that this type does not know.
  var errorOffset: Int?

  init() {}

  /// Never fails: of a broken script, it has the commands before the error.
  package init(_ script: String) { self.init(Array(script.utf8)) }

  init(_ script: [UInt8]) {
    var parser = ShellParser(script)
    self = parser.parse()
  }
}

extension UInt8 {
  var isNameByte: Bool { (0x30...0x39).contains(self) || (0x61...0x7A).contains(self | 0x20) || self == 0x5F }
}
