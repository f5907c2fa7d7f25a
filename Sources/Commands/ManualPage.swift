import JSONRPC
import Terminal

/// A section 1 manual page in man(7) format, generated from a command's `--help`. A group's page covers all of its
/// subcommands.
struct ManualPage {
  /// The page's name, such as `hero-supervisor-job`.
  let name: String
  /// The command's entry in the JSON that `--experimental-dump-help` prints.
  private let command: JSON
  /// The command as it is typed, such as `hero-supervisor job`.
  private let path: String
  private let date: String

  /// The pages of a program: its own, and one for each of its commands.
  /// - Parameters:
  ///   - root: the output of `--experimental-dump-help`.
  ///   - date: as `2026-12-21`.
  static func all(of root: JSON, date: String) -> [ManualPage] {
    let command = root["command"] ?? .null
    let name = command.commandName
    let own = ManualPage(name: name, command: command, path: name, date: date)
    return [own]
      + commands(of: command).map { child in
        ManualPage(
          name: "\(name)-\(child.commandName)", command: child, path: "\(name) \(child.commandName)", date: date)
      }
  }

  /// Returns the subcommands that `--help` lists.
  private static func commands(of command: JSON) -> [JSON] {
    (command["subcommands"]?.elements ?? []).filter {
      $0["shouldDisplay"] != .bool(false) && $0["commandName"] != "help"
    }
  }

  private var isRootCommand: Bool { !path.contains(" ") }

  var text: String {
    let abstract = command.abstract.hasSuffix(".") ? String(command.abstract.dropLast()) : command.abstract
    var page = """
      .\\" Made by `hero-supervisor manual` of what the commands say by --help.
      .TH \(Self.escaped(name.uppercased())) 1 \(date) "Hero Supervisor \(Program.version)" "User Commands"
      .SH NAME
      \(Self.escaped(name)) \\- \(Self.escaped(abstract))
      .SH SYNOPSIS

      """
    let commands = Self.commands(of: command)
    if commands.isEmpty {
      page += Self.synopsis(command, path) + Self.description(command)
      page += Self.options(Self.arguments(of: command), heading: ".SH OPTIONS")
    } else {
      page += ".B \(Self.escaped(path))\n.I command\n[\\fIoption\\fR ...]\n"
      page += Self.description(command) + ".SH COMMANDS\n"
      page += isRootCommand ? commands.map(reference).joined() : group(commands)
    }
    let seeAlso = isRootCommand ? ".BR systemctl (1)" : ".BR hero\\-supervisor (1)"
    return page + ".SH SEE ALSO\n\(seeAlso)\n"
  }

  /// Renders a cross-reference to the page of a subcommand.
  private func reference(to child: JSON) -> String {
    ".TP\n.BR \(Self.escaped("\(name)-\(child.commandName)")) (1)\n\(Self.escaped(child.abstract))\n"
  }

  /// Renders a subsection for each command of a group, followed by their common options.
  private func group(_ commands: [JSON]) -> String {
    let argumentLists = commands.map(Self.arguments)
    let common = argumentLists[0].filter { argument in argumentLists.allSatisfy { $0.contains(argument) } }
    var page = ""
    for (child, arguments) in zip(commands, argumentLists) {
      page += ".SS \(Self.escaped(child.commandName))\n\(Self.escaped(child.abstract))\n.PP\n"
      page += Self.synopsis(child, "\(path) \(child.commandName)")
      page += Self.prose(child, heading: nil)
      for grandchild in Self.commands(of: child) {
        page += ".PP\n" + Self.synopsis(grandchild, "\(path) \(child.commandName) \(grandchild.commandName)")
        page += ".PP\n\(Self.escaped(grandchild.abstract))\n"
        page += Self.prose(grandchild, heading: nil) + Self.options(Self.arguments(of: grandchild), heading: nil)
      }
      page += Self.options(arguments.filter { !common.contains($0) }, heading: nil)
    }
    return page + Self.options(common, heading: ".SH OPTIONS OF ALL COMMANDS")
  }

  // MARK: Parts

  /// Renders the DESCRIPTION section from the command's abstract and discussion.
  private static func description(_ command: JSON) -> String {
    let prose = prose(command, heading: ".SH")
    let start = ".SH DESCRIPTION\n\(escaped(command.abstract))\n"
    return start + (prose.isEmpty || prose.hasPrefix(".") ? "" : ".PP\n") + prose
  }

  private static func arguments(of command: JSON) -> [JSON] {
    (command["arguments"]?.elements ?? []).filter { argument in
      guard argument["shouldDisplay"] != .bool(false) else { return false }
      // Every command has these.
      return !["help", "version"].contains(argument["valueName"]?.stringValue ?? "")
    }
  }

  /// Renders a usage line, such as `hero-supervisor job stop [option ...] [ids ...]`
  private static func synopsis(_ command: JSON, _ path: String) -> String {
    let arguments = arguments(of: command)
    var words = ["\\fB\(escaped(path))\\fR"]
    for argument in arguments where argument["kind"] == "option" && argument["isOptional"] == .bool(false) {
      words.append(title(argument, firstNameOnly: true))
    }
    if arguments.contains(where: { $0["kind"] != "positional" && $0["isOptional"] != .bool(false) }) {
      words.append("[\\fIoption\\fR ...]")
    }
    for argument in arguments where argument["kind"] == "positional" {
      let name = title(argument) + (argument["isRepeating"] == .bool(true) ? " ..." : "")
      words.append(argument["isOptional"] == .bool(true) ? "[\(name)]" : name)
    }
    return words.joined(separator: " ") + "\n"
  }

  /// Renders an argument's names and value, such as `--runner, -r runner`.
  /// - Parameter firstNameOnly: whether to show only the first name.
  private static func title(_ argument: JSON, firstNameOnly: Bool = false) -> String {
    let names = (argument["names"]?.elements ?? []).prefix(firstNameOnly ? 1 : .max).map { name in
      "\\fB\(escaped((name["kind"] == "short" ? "-" : "--") + (name["name"]?.stringValue ?? "")))\\fR"
    }
    let value = "\\fI\(escaped(argument["valueName"]?.stringValue ?? ""))\\fR"
    switch argument["kind"] {
    case "flag": return names.joined(separator: ", ")
    case "option": return names.joined(separator: ", ") + " " + value
    default: return value
    }
  }

  private static func options(_ arguments: [JSON], heading: String?) -> String {
    guard !arguments.isEmpty else { return "" }
    var text = heading.map { "\($0)\n" } ?? ""
    for argument in arguments {
      let defaultNote = argument["defaultValue"]?.stringValue.map { " (default: \($0))" } ?? ""
      text += ".TP\n\(title(argument))\n\(escaped(argument.abstract + defaultNote))\n"
    }
    return text
  }

  /// Renders a discussion: uppercase lines become headings, indented lines verbatim blocks, and the rest paragraphs.
  /// - Parameter heading: the roff macro for headings, such as `.SH`; `nil` prints a heading as bold text instead.
  private static func prose(_ command: JSON, heading: String?) -> String {
    var text = heading == nil && command["discussion"]?.stringValue != nil ? ".PP\n" : ""
    var (isCode, followsBlankLine) = (false, false)
    for line in (command["discussion"]?.stringValue ?? "").split(separator: "\n", omittingEmptySubsequences: false) {
      let isIndented = line.hasPrefix("  ")
      if isCode, !isIndented {
        text += ".EE\n.RE\n"
        isCode = false
      }
      defer { followsBlankLine = line.isEmpty }
      if line.isEmpty {
        continue
      } else if isIndented {
        if !isCode { text += ".RS 4\n.EX\n" }
        isCode = true
        text += "\(escaped(String(line.dropFirst(2))))\n"
      } else if line == line.uppercased(), line.contains(where: \.isLetter) {
        let startsParagraph = text.hasSuffix(".PP\n")
        text +=
          heading.map { "\($0) \(escaped(String(line)))\n" }
          ?? "\(startsParagraph ? "" : ".PP\n").B \(escaped(String(line.capitalized)))\n"
      } else {
        if followsBlankLine, !text.isEmpty { text += ".PP\n" }
        text += "\(escaped(String(line)))\n"
      }
    }
    if isCode { text += ".EE\n.RE\n" }
    return text
  }

  /// Escapes text so that roff prints it literally (groff_char(7)).
  static func escaped(_ text: String) -> String {
    var result = ""
    for scalar in text.unicodeScalars {
      switch scalar {
      case "\\": result += "\\e"
      case "-": result += "\\-"
      case "'": result += "\\(aq"
      case "`": result += "\\(ga"
      case "^": result += "\\(ha"
      case "~": result += "\\(ti"
      case _ where scalar.isASCII: result.unicodeScalars.append(scalar)
      default:
        let digits = String(scalar.value, radix: 16, uppercase: true)
        result += "\\[u\(String(repeating: "0", count: max(0, 4 - digits.count)))\(digits)]"
      }
    }
    return result.hasPrefix(".") ? "\\&\(result)" : result
  }
}

extension JSON {
  fileprivate var commandName: String { self["commandName"]?.stringValue ?? "" }
  fileprivate var abstract: String { self["abstract"]?.stringValue ?? "" }
}

extension StringProtocol {
  /// `EXIT STATUS` as `Exit status`.
  fileprivate var capitalized: String { prefix(1).uppercased() + dropFirst().lowercased() }
}
