import ExactText
import JSONRPC
import JobFiles
import JobModel

// Parses a runner's code and variables, for the API, `apply` and the records.

extension RunnerVariables {
  package static let fields = ["env_vars", "secret_env"]

  /// - Parameter present: supplies the fields that `params` omits. A null clears a field.
  init(_ params: Params, over present: RunnerVariables = RunnerVariables()) throws(JSONRPCError) {
    self = present
    if params.object.keys.contains("env_vars") {
      plain = params.optional("env_vars") == nil ? [:] : try params.environment()
    }
    if params.object.keys.contains("secret_env") {
      secrets = params.optional("secret_env") == nil ? [:] : try params.secretVariables("secret_env")
    }
    for (name, value) in plain.sorted(by: { $0.key < $1.key }) {
      if value.hasZeroByte { throw params.invalid("env_vars.\(name)", expected: "a string without NUL") }
      guard secrets[name] == nil else {
        throw .invalidField(params.field("env_vars.\(name)"), "is in secret_env too; remove one of the two")
      }
    }
  }
}

extension RunnerCode {
  static let fields =
    ["id", "links", "install", "prepare", "before_update", "executor", "timeout", "strict"] + RunnerVariables.fields

  fileprivate init(_ params: Params, of runner: RunnerName) throws(JSONRPCError) {
    self.init(
      of: runner, files: try params.fileSet("id"), links: try params.codeLinks(), install: try params.install(),
      prepare: try params.command("prepare"), variables: try RunnerVariables(params),
      executor: try params.optionalName("executor") ?? .shell)
    beforeUpdate = try params.command("before_update")
    if let seconds = try params.seconds("timeout", in: 1...Job.maximumTimeoutSeconds) { timeoutSeconds = seconds }
    if try !params.bool("strict", default: true) { rules.strict = false }
  }
}

extension Params {
  fileprivate func command(_ field: String) throws(JSONRPCError) -> String? {
    guard let text = try optionalString(field) else { return nil }
    if text.allSatisfy(\.isWhitespace) || text.hasZeroByte { throw invalid(field, expected: "a command") }
    return text
  }

  fileprivate func install() throws(JSONRPCError) -> RunnerCode.Install? {
    guard optional("install") != nil else { return nil }
    let expected = "an object with files and command"
    guard optional("install")?.objectValue != nil else { throw invalid("install", expected: expected) }
    let fields = try params("install")
    let patterns = "a list of 1 to 100 paths or patterns inside the code"
    let files: [String]? = try fields.list("files", count: 1...100, expected: patterns) { $0.stringValue }
    guard let files else { throw fields.invalid("files", expected: patterns) }
    for text in files where !PathPattern.isInside(text) || text.hasZeroByte {
      throw .invalidField(
        fields.field("files"), "has \"\(text.shortened(toBytes: 200))\", which is not inside the code")
    }
    guard let command = try fields.command("command") else { throw fields.invalid("command", expected: "a command") }
    return RunnerCode.Install(files: files, command: command)
  }

  /// A link may climb only through real directories, and only at the start of its text, so no chain leaves the code.
  fileprivate func codeLinks() throws(JSONRPCError) -> [ExactText: String] {
    guard optional("links") != nil else { return [:] }
    let given = try params("links")
    guard given.object.count <= 1000 else { throw invalid("links", expected: "at most 1000 links") }
    var links: [ExactText: String] = [:]
    for path in given.object.keys {
      let text = try given.string(path)
      guard (try? RelativePath.check(path)) != nil, RelativePath.target(ofLink: path, text) != nil,
        !given.object.keys.contains(where: { !$0.isExactly(path) && RelativePath.contains($0, path) })
      else { throw given.invalid(path, expected: "a link that is not inside another, and stays inside the code") }
      links[ExactText(path)] = text
    }
    return links
  }
}

extension Release {
  package static let fields = RunnerVariables.fields + ["code"]
  /// The records of a runner, of its plans and of its services each hold several releases.
  private static let maximumBytes = 15_360

  init(_ params: Params, of runner: RunnerName) throws(JSONRPCError) {
    let code = params.optional("code") == nil ? nil : try RunnerCode(params.params("code"), of: runner)
    self.init(code: code, variables: try RunnerVariables(params))
  }

  init?(stored: JSON?, of runner: RunnerName) {
    guard let fields = stored?.objectValue, let release = try? Release(Params(fields), of: runner) else { return nil }
    var code = release.code
    if let text = fields["code_rules"]?.stringValue { code?.rules = StepRules(text: text) }
    self.init(code: code, variables: release.variables)
  }

  /// Applies the rules for new releases, which must not keep a stored one from loading.
  func validate(_ params: Params) throws(JSONRPCError) {
    if params.optional("code") != nil { try params.params("code").refuseOthers(than: RunnerCode.fields) }
    let install =
      code?.install == nil || params.optional("code") == nil ? nil : try params.params("code").params("install")
    try install?.refuseOthers(than: ["files", "command"])
    if params.optional("code") != nil, code?.rules.strict == nil {
      try install?.checkScript("command")
      for field in ["prepare", "before_update"] { try params.params("code").checkScript(field) }
    }
    if code?.executor == .echo { throw params.invalid("code.executor", expected: "an executor that starts a process") }
    let size = JSON.object(members).serialized().count
    guard size <= Self.maximumBytes else {
      throw .invalidField(
        params.field(variables.plain.isEmpty && code != nil ? "code" : "env_vars"),
        "and the rest of the release take \(size) bytes, but the limit is \(Self.maximumBytes); move long text to a file"
      )
    }
  }

  /// The names of the secrets that it needs.
  package var secretNames: [String] {
    Set(variables.secrets.values).union((code?.variables.secrets ?? [:]).values).sorted()
  }

  /// Returns what a service gets of it. One with a directory has its own code, and need not restart for a new tree.
  package func share(of program: ServiceProgram) -> Release? {
    let share = program.directory == nil ? self : Release(code: nil, variables: variables)
    return share.isEmpty ? nil : share
  }
}
