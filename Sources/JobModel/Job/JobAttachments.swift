import ExactText
import JSON
import JobFiles

/// What a job receives beside its payload, and the files that it leaves behind.
package struct JobAttachments: Hashable, Sendable {
  /// Appended to the executor's command.
  package var arguments: [String] = []
  /// The id of the file set whose one file is the standard input.
  package var stdin: String?
  /// The id of the file set that is placed in the workspace.
  package var inputs: String?
  /// The paths to collect from the workspace.
  package var artifacts: [String] = []
  /// The jobs whose results are placed in the workspace, by directory.
  package var inputFrom: [ExactText: JobID] = [:]
  /// The runners that the submitter may read, to which `inputFrom` is confined; `nil` for all.
  package var inputRunners: [RunnerName]?
  /// The name of a secret for each variable.
  package var secretEnvironment: [VariableName: String] = [:]

  package init() {}

  package var fileSets: [String] { [stdin, inputs].compactMap(\.self) }
  package var hasInputs: Bool { stdin != nil || inputs != nil || !inputFrom.isEmpty }

  package static func == (a: Self, b: Self) -> Bool {
    a.arguments.elementsEqual(b.arguments) { $0.isExactly($1) }
      && a.artifacts.elementsEqual(b.artifacts) { $0.isExactly($1) }
      && a.stdin == b.stdin && a.inputs == b.inputs && a.inputFrom == b.inputFrom && a.inputRunners == b.inputRunners
      && a.secretEnvironment == b.secretEnvironment
  }
}

extension JobAttachments {
  /// The fields of a job in the API.
  package static let fields = ["stdin", "inputs", "args", "artifacts", "input_from", "secret_env"]
  /// The columns in both stores, and the members in an export. The first two hold ids, the others JSON.
  package static let columnNames = fields + ["input_runners"]

  /// Decodes `members` or `storedMembers`, which were validated when the job was submitted.
  package init(reading value: (String) -> JSON?) {
    (stdin, inputs) = (value("stdin")?.stringValue, value("inputs")?.stringValue)
    (arguments, artifacts) = (value("args")?.strings ?? [], value("artifacts")?.strings ?? [])
    inputRunners = value("input_runners")?.strings?.map { RunnerName(trusted: $0) }
    for (name, id) in value("input_from")?.objectValue?.members ?? [] {
      inputFrom[ExactText(name)] = id.stringValue.map { JobID(trusted: $0) }
    }
    for (name, secret) in value("secret_env")?.objectValue?.members ?? [] {
      secretEnvironment[VariableName(trusted: name)] = secret.stringValue
    }
  }

  /// The fields that are set, as the API shows them.
  package var members: [(key: String, value: JSON)] { members(named: Self.fields) }
  package var storedMembers: [(key: String, value: JSON)] { members(named: Self.columnNames) }

  /// The values for `columnNames`.
  package var columns: [String?] { values.map { $0?.stringValue ?? $0?.text } }

  package init(columns: [String?]) {
    var object = JSONObject()
    for (index, (name, text)) in zip(Self.columnNames, columns).enumerated() {
      guard let text else { continue }
      if index < 2 { object[name] = .string(text) } else { object[name] = try? JSON.parse(Array(text.utf8)) }
    }
    self.init { object[$0] }
  }

  private func members(named names: [String]) -> [(key: String, value: JSON)] {
    zip(names, values).compactMap { name, value in value.map { (name, $0) } }
  }

  private var values: [JSON?] {
    func list(_ texts: [String]) -> JSON? { texts.isEmpty ? .none : .some(JSON(strings: texts)) }
    func object(_ pairs: [(String, String)]) -> JSON? {
      if pairs.isEmpty { return .none }
      return .object(JSONObject(members: pairs.sorted { $0.0.precedesExactly($1.0) }.map { ($0.0, .string($0.1)) }))
    }
    return [
      stdin.map(JSON.string), inputs.map(JSON.string), list(arguments), list(artifacts),
      object(inputFrom.map { ($0.key.rawValue, $0.value.rawValue) }),
      object(secretEnvironment.map { ($0.key.rawValue, $0.value) }),
      inputRunners.map { JSON(strings: $0.map(\.rawValue)) },
    ]
  }
}

extension JobOptions {
  package var attachments: JobAttachments {
    get { rareAttachments.value ?? JobAttachments() }
    set { rareAttachments = newValue == JobAttachments() ? .none : .some(newValue) }
  }

  /// Joins the two stored parts of the options; `nil` if there is neither.
  package init?(text: String?, attachments: JobAttachments?) {
    if text == nil, attachments == nil { return nil }
    self.init(text: text ?? "")
    if let attachments { self.attachments = attachments }
  }

  /// The options without what describes the call: its trace, its array's size and item, the runners of its key, the
  /// times of its files, its release, and the defaults.
  var identifying: JobOptions {
    var options = self
    (options.trace, options.arraySize) = (nil, nil)
    (options.submittedTimeout, options.release) = (.none, .none)
    options.forgetDefaults()
    if rareBranch != .none { (options.branch.item, options.branch.readableRunners) = (nil, nil) }
    if var given = rareAttachments.value {
      given.inputRunners = nil
      (given.stdin, given.inputs) = (given.stdin.map(FileSet.contentID), given.inputs.map(FileSet.contentID))
      options.attachments = given
    }
    return options
  }
}

extension Job {
  package var attachments: JobAttachments { options?.attachments ?? JobAttachments() }

  /// `JobAttachments.columns`; `nil` for a job without attachments.
  package var attachmentColumns: [String?]? { options?.rareAttachments.value?.columns }

  /// Returns the job with its `inputFrom` and `branch` confined to the jobs of these runners; `nil` allows all.
  package func reading(from runners: Set<RunnerName>?) -> Job {
    guard let runners, var options, branch != nil || !options.attachments.inputFrom.isEmpty else { return self }
    if !options.attachments.inputFrom.isEmpty { options.attachments.inputRunners = runners.sorted() }
    if branch != nil { options.branch.readableRunners = runners.sorted() }
    return with(options: options)
  }
}
