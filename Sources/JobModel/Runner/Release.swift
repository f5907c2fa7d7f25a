import ExactText
import JSON
import JobFiles

/// The variables that a runner gives to its jobs and services, or to the preparation of its code.
package struct RunnerVariables: Hashable, Sendable {
  package var plain: [VariableName: String] = [:]
  /// The name of a secret for each variable.
  package var secrets: [VariableName: String] = [:]

  package init() {}

  package var isEmpty: Bool { plain.isEmpty && secrets.isEmpty }

  /// The fields `env_vars` and `secret_env`, as far as they are set.
  package var members: JSONObject {
    var object = JSONObject()
    for (field, values) in [("env_vars", plain), ("secret_env", secrets)] where !values.isEmpty {
      let sorted = values.sorted { $0.key < $1.key }
      object[field] = .object(JSONObject(members: sorted.map { ($0.key.rawValue, .string($0.value)) }))
    }
    return object
  }

  /// Returns the variables that a job does not set itself, in either way.
  package func inherited(by job: Job) -> RunnerVariables {
    let own = Set(job.environment.keys).union(job.attachments.secretEnvironment.keys)
    var rest = self
    for name in own { (rest.plain[name], rest.secrets[name]) = (nil, nil) }
    return rest
  }

  /// Returns the job with these variables. Its own ones win.
  package func applied(to job: Job) -> Job {
    if isEmpty { return job }
    let rest = inherited(by: job)
    var options = job.options ?? .plain
    if !rest.secrets.isEmpty { options.attachments.secretEnvironment.merge(rest.secrets) { $1 } }
    return job.with(environment: job.environment.merging(rest.plain) { $1 }, options: options)
  }
}

/// A runner's code: the files that each node unpacks, and the commands that make them ready to run.
package struct RunnerCode: Hashable, Sendable {
  /// Installs dependencies into a layer, from which trees start.
  package struct Install: Hashable, Sendable {
    /// The patterns of the only files that the command sees.
    package let files: [String]
    package let command: String

    package init(files: [String], command: String) { (self.files, self.command) = (files, command) }

    var json: JSON { ["files": JSON(strings: files), "command": .string(command)] }
  }

  package static let defaultTimeoutSeconds = 1800.0

  package let runner: RunnerName
  /// The id of the file set; `nil` if `prepare` fetches everything.
  package let files: String?
  /// The text of each link whose target is not among the files, by its path.
  package let links: [ExactText: String]
  package let install: Install?
  package let prepare: String?
  /// The only variables that `install` and `prepare` get, since they run the scripts of third parties.
  package let variables: RunnerVariables
  package let executor: ExecutorName
  /// A hash of all the above, which names the prepared tree.
  package let tree: String
  package var beforeUpdate: String?
  /// The time limit of each command.
  package var timeoutSeconds = Self.defaultTimeoutSeconds
  /// The field `strict`, if it is false, and the defaults of the commands. The tree does not depend on them.
  package var rules = StepRules()

  /// Code that an earlier release has stored equals its repetition, so that an upgrade alone deploys nothing.
  package static func == (a: Self, b: Self) -> Bool {
    a.tree == b.tree && a.beforeUpdate == b.beforeUpdate && a.timeoutSeconds == b.timeoutSeconds
      && !a.rules.contradicts(b.rules)
  }

  package func hash(into hasher: inout Hasher) { hasher.combine(tree) }

  package init(
    of runner: RunnerName, files: String?, links: [ExactText: String] = [:], install: Install? = nil,
    prepare: String? = nil, variables: RunnerVariables = RunnerVariables(), executor: ExecutorName = .shell
  ) {
    (self.runner, self.files, self.links, self.install, self.prepare) = (runner, files, links, install, prepare)
    (self.variables, self.executor) = (variables, executor)
    let texts = [runner.rawValue, files ?? "", prepare ?? "", executor.rawValue]
    let further: [JSON] = links.isEmpty && install == nil ? [] : [Self.json(of: links), install?.json ?? .null]
    tree = Self.name(of: [JSON(strings: texts), .object(variables.members)] + further)
  }

  /// Names the result of `install` on these files. It is as long as a tree's name, which replaces it in a copy.
  package func layer(with files: [FileEntry]) -> String {
    let texts = ["layer", runner.rawValue, install?.command ?? "", executor.rawValue]
    let sorted = files.sorted { $0.path.precedesExactly($1.path) }
    return Self.name(of: [JSON(strings: texts), .object(variables.members), sorted.json])
  }

  private static func name(of parts: [JSON]) -> String {
    String(Chunk.name(of: JSON.array(parts).serialized()).prefix(32))
  }

  private static func json(of links: [ExactText: String]) -> JSON {
    .object(JSONObject(members: links.sorted { $0.key < $1.key }.map { ($0.key.rawValue, .string($0.value)) }))
  }

  package var hasCommands: Bool { install != nil || prepare != nil || beforeUpdate != nil }

  /// The field `code`.
  package var json: JSON {
    var object = JSONObject()
    for case (let field, let text?) in [("id", files), ("prepare", prepare), ("before_update", beforeUpdate)] {
      object[field] = .string(text)
    }
    if let install { object["install"] = install.json }
    if !links.isEmpty { object["links"] = Self.json(of: links) }
    for (field, value) in variables.members.members { object[field] = value }
    object["executor"] = .string(executor.rawValue)
    object["timeout"] = .double(timeoutSeconds)
    if rules.strict == false { object["strict"] = false }
    return .object(object)
  }
}

/// The code and the variables with which a runner's jobs and services start.
package struct Release: Hashable, Sendable {
  package static let empty = Release(code: nil, variables: RunnerVariables())

  package let code: RunnerCode?
  package let variables: RunnerVariables
  /// A hash of the tree and the variables. Two releases with the same id start their programs alike.
  package let id: String

  package init(code: RunnerCode?, variables: RunnerVariables) {
    (self.code, self.variables) = (code, variables)
    id = String(
      Chunk.name(of: JSON.array([.string(code?.tree ?? ""), .object(variables.members)]).serialized()).prefix(12))
  }

  package var isEmpty: Bool { code == nil && variables.isEmpty }

  /// Its fields in a runner's definition.
  package var members: JSONObject {
    var object = variables.members
    if let code { object["code"] = code.json }
    return object
  }

  /// `members`, with the defaults of its code.
  package var storedMembers: JSONObject {
    var object = members
    if let code, code.rules.errexit { object["code_rules"] = .string(code.rules.text) }
    return object
  }

  /// Returns the job as it is executed. That form is never stored.
  package func applied(to job: Job) -> Job {
    let started = variables.applied(to: job)
    guard let code else { return started }
    var (environment, options) = (started.environment, started.options ?? .plain)
    environment["HERO_RELEASE"] = id
    options.codeTree = .some(code.tree)
    return started.with(environment: environment, options: options)
  }
}

extension Job {
  /// The tree that an attempt needs, as the job's owner has named it at the start.
  package var codeTree: String? { options?.codeTree.value }

  /// The id of the release that a step keeps, or with which a task was submitted during a deployment.
  package var release: String? { options?.release.value }

  /// Returns the same job with another such release.
  package func with(release id: String?) -> Job {
    var options = options ?? .plain
    options.release = Rare(id)
    return with(options: options)
  }
}
