import CYAML
import ExactText
import Terminal

/// A YAML value whose scalars have no type yet.
enum YAMLValue: Sendable {
  case scalar(String, isPlain: Bool)
  /// Text with the tag `!!str`, which its author means as it is.
  case literal(String)
  case list([YAMLValue])
  case mapping([Member])

  typealias Member = (key: String, value: YAMLValue, line: Int)

  static let nulls: Set = ["", "~", "null", "Null", "NULL"]

  var text: String? {
    switch self {
    case .scalar(let text, _), .literal(let text): text
    case .list, .mapping: nil
    }
  }

  var elements: [YAMLValue] { if case .list(let elements) = self { elements } else { [] } }
  var members: [Member] { if case .mapping(let members) = self { members } else { [] } }

  subscript(key: String) -> YAMLValue? { members.first { $0.key == key }?.value }
}

/// Builds one document from libyaml's events, resolving aliases and merge keys (`<<`).
struct YAMLParser {
  /// The limit on a document with its aliases expanded. Each value counts as its text plus `valueBytes`.
  private static let maximumBytes = 16 << 20
  private static let valueBytes = 32
  private static let maximumDepth = 32
  private static let maximumWarnings = 20

  private let parser: UnsafeMutablePointer<yaml_parser_t>
  private let name: String
  private var anchors: [String: (value: YAMLValue, bytes: Int)] = [:]
  private var bytes = 0
  private var line = 1
  private var warnings: [String] = []

  /// - Parameter name: the file, for error messages.
  static func parse(_ text: String, name: String) throws(CommandFailure) -> (document: YAMLValue, warnings: [String]) {
    let parser = UnsafeMutablePointer<yaml_parser_t>.allocate(capacity: 1)
    let input = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: text.utf8.count + 1)
    defer {
      parser.deallocate()
      input.deallocate()
    }
    guard yaml_parser_initialize(parser) == 1 else { throw .failed("out of memory") }
    defer { yaml_parser_delete(parser) }
    yaml_parser_set_input_string(
      parser, input.baseAddress, input.initialize(fromContentsOf: SurrogateEscapes.hidden(in: text)))
    var reader = YAMLParser(parser, name: name)
    var document: YAMLValue?
    while let value = try reader.next(depth: 0) {
      if case .scalar("", _) = value { continue }
      guard document == nil else { throw .usage("\(name): expected one YAML document, found several") }
      document = value
    }
    guard let document else { throw .usage("\(name) is empty") }
    return (document, reader.warnings)
  }

  private init(_ parser: UnsafeMutablePointer<yaml_parser_t>, name: String) {
    self.parser = parser
    self.name = name
  }

  private func problem(_ message: String) -> CommandFailure { .usage("\(name): line \(line): \(message)") }

  private mutating func report(_ mistake: YAMLMistake?, at given: Int? = nil) throws(CommandFailure) {
    let line = given ?? line
    switch mistake {
    case .certain(let text): throw .usage("\(name): line \(line): \(text)")
    case .possible(let text) where warnings.count < Self.maximumWarnings:
      warnings.append("\(name): line \(line): \(text)")
    default: break
    }
  }

  private mutating func nextEvent() throws(CommandFailure) -> yaml_event_t {
    var event = yaml_event_t()
    while yaml_parser_parse(parser, &event) == 1 {
      line = event.start_mark.line + 1
      guard [YAML_STREAM_START_EVENT, YAML_DOCUMENT_START_EVENT, YAML_DOCUMENT_END_EVENT].contains(event.type) else {
        return event
      }
      yaml_event_delete(&event)
    }
    let reason = parser.pointee.problem.map { String(cString: $0) } ?? "invalid YAML"
    if parser.pointee.error == YAML_READER_ERROR {
      throw .usage("\(name): byte \(parser.pointee.problem_offset + 1): \(reason)")
    }
    line = parser.pointee.problem_mark.line + 1
    var failure = problem(reason)
    failure.hints = [
      "indent with spaces, and quote text that begins with punctuation such as * or @, or contains \": \""
    ]
    throw failure
  }

  /// Returns `nil` at the end of a list, a mapping or the file.
  /// - Parameter key: the key whose value this is.
  private mutating func next(depth: Int, key: String? = nil) throws(CommandFailure) -> YAMLValue? {
    var event = try nextEvent()
    defer { yaml_event_delete(&event) }
    let start = bytes
    let value: YAMLValue
    let anchor: UnsafeMutablePointer<UInt8>?
    try count(Self.valueBytes, depth: depth)
    switch event.type {
    case YAML_ALIAS_EVENT:
      let alias = String(cString: event.data.alias.anchor)
      guard let known = anchors[alias] else { throw problem("unknown alias *\(alias)") }
      try count(known.bytes, depth: depth + Self.height(of: known.value))
      return known.value
    case YAML_SCALAR_EVENT:
      let scalar = event.data.scalar
      try count(scalar.length, depth: depth)
      let text = SurrogateEscapes.restored(
        in: Array(UnsafeBufferPointer(start: scalar.value, count: scalar.length)),
        isDoubleQuoted: scalar.style == YAML_DOUBLE_QUOTED_SCALAR_STYLE)
      if let tag = scalar.tag {
        value = try tagged(text, tag)
      } else {
        value = .scalar(text, isPlain: scalar.style == YAML_PLAIN_SCALAR_STYLE)
      }
      anchor = scalar.anchor
    case YAML_SEQUENCE_START_EVENT:
      try check(tag: event.data.sequence_start.tag, is: "seq")
      var elements: [YAMLValue] = []
      while let element = try next(depth: depth + 1) { elements.append(element) }
      let isBlock = event.data.sequence_start.style == YAML_BLOCK_SEQUENCE_STYLE
      try report(.about(list: elements, isBlock: isBlock, of: key), at: event.start_mark.line + 1)
      value = .list(elements)
      anchor = event.data.sequence_start.anchor
    case YAML_MAPPING_START_EVENT:
      try check(tag: event.data.mapping_start.tag, is: "map")
      value = try mapping(depth: depth + 1, parent: key)
      anchor = event.data.mapping_start.anchor
    default: return nil
    }
    if let anchor { anchors[String(cString: anchor)] = (value, bytes - start) }
    return value
  }

  private mutating func mapping(depth: Int, parent: String?) throws(CommandFailure) -> YAMLValue {
    var members: [YAMLValue.Member] = []
    var inherited = members
    var keys: Set<ExactText> = []
    var followsLoneKey = false
    var previous: (key: String, text: String)?
    while let first = try next(depth: depth) {
      guard let key = first.text else { throw problem("a key must be text") }
      guard keys.insert(ExactText(key)).inserted else { throw problem("duplicate key \(quoted(key))") }
      let keyLine = line
      // The events of `{a}` and `{a: }` are the same.
      let isLone = parser.pointee.state == YAML_PARSE_FLOW_MAPPING_EMPTY_VALUE_STATE
      if isLone, !followsLoneKey { try report(.about(loneKey: key, after: previous, in: parent)) }
      followsLoneKey = isLone
      guard let value = try next(depth: depth, key: key) else { throw problem("\(quoted(key)) has no value") }
      previous = if case .scalar(let text, true) = value { (key, text) } else { nil }
      try report(.about(key: key, unquoted: previous?.text, in: parent))
      guard case .scalar("<<", true) = first else {
        members.append((key, value, keyLine))
        continue
      }
      var sources = [value]
      if case .list(let elements) = value { sources = elements }
      for source in sources {
        guard case .mapping(let others) = source else { throw problem("<< needs a mapping, or a list of mappings") }
        inherited += others
      }
    }
    return .mapping(members + inherited.filter { keys.insert(ExactText($0.key)).inserted })
  }

  /// A tag of the core schema must fit its text. The field still decides the type.
  private func tagged(_ text: String, _ tag: UnsafeMutablePointer<UInt8>) throws(CommandFailure) -> YAMLValue {
    let kind = String(cString: tag).trimmingPrefix("tag:yaml.org,2002:")
    let fits: Bool
    switch kind {
    case "int": fits = Double(text).flatMap { Int64(exactly: $0) } != nil
    case "float": fits = Double(text) != nil
    case "bool": fits = ["true", "false", "yes", "no", "on", "off"].contains(text.lowercased())
    case "null": fits = YAMLValue.nulls.contains(text)
    default:
      if kind != "timestamp" { try check(tag: tag, is: "str") }
      fits = true
    }
    guard fits else { throw problem("\(quoted(text)) is not a valid !!\(kind)") }
    return kind == "str" ? .literal(text) : .scalar(kind == "null" ? "" : text, isPlain: kind == "null")
  }

  /// Ignoring tags would turn the command `! grep …` into `grep …`.
  private func check(tag: UnsafeMutablePointer<UInt8>?, is kind: String) throws(CommandFailure) {
    guard let tag, String(cString: tag) != "tag:yaml.org,2002:\(kind)" else { return }
    throw problem("unsupported tag \(quoted(String(cString: tag))); quote text that begins with !")
  }

  private mutating func count(_ more: Int, depth: Int) throws(CommandFailure) {
    bytes += more
    if bytes > Self.maximumBytes { throw problem("the file expands to more than \(Self.maximumBytes >> 20) MiB") }
    if depth > Self.maximumDepth { throw problem("values are nested more than \(Self.maximumDepth) levels deep") }
  }

  private static func height(of value: YAMLValue) -> Int {
    switch value {
    case .scalar, .literal: 0
    case .list(let elements): 1 + elements.reduce(0) { max($0, height(of: $1)) }
    case .mapping(let members): 1 + members.reduce(0) { max($0, height(of: $1.value)) }
    }
  }
}
