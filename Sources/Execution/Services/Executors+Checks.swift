import ExactText
import JobModel

// A service's check is a shell command, so it must give its author nothing that the runner's executors do not.

extension Executors {
  /// - Parameter allowed: the runner's executors; `nil` for the default ones.
  func permits(_ name: ExecutorName, allowed: Set<ExecutorName>?) -> Bool {
    (allowed ?? allowedByDefault)?.contains(name) ?? true
  }

  /// The executor whose isolation and variables the checks of a program get; `nil` if they must not run.
  func checker(of job: Job, allowed: Set<ExecutorName>?) -> ExecutorName? {
    guard case .process(let own)? = self[job.executor] else { return nil }
    let interpreters = ([.shell] + names).compactMap { name -> ProcessExecutor? in
      guard permits(name, allowed: allowed), case .process(let process)? = self[name] else { return nil }
      return process.configuration.interpretsPayload ? process : nil
    }
    return interpreters.contains { $0.hasRights(of: own) } ? job.executor : interpreters.first?.configuration.name
  }

  /// Whether the payloads of an executor are shell scripts.
  package func runsShellScripts(_ name: ExecutorName) -> Bool {
    if case .process(let process)? = self[name] { process.configuration.runsShellScripts } else { false }
  }

  /// Why a program cannot have a check; `nil` if it can, or if this node cannot run the program either.
  package func checkRefusal(of job: Job, allowed: Set<ExecutorName>?) -> String? {
    guard case .process? = self[job.executor], checker(of: job, allowed: allowed) == nil else { return nil }
    return "a check is a shell command, but runner \(job.runner) may run only fixed programs"
  }
}

extension ProcessExecutor {
  /// Why a check cannot work under this executor's isolation, if its command suggests that.
  func limitation(ofCheck command: String) -> String? {
    let words = Set(command.split { !$0.isLetter })
    let signals = !words.isDisjoint(with: ["kill", "killall", "pkill"])
    if isSandboxed, signals || !words.isDisjoint(with: ["pgrep", "pidof", "ps", "proc"]) {
      return "a sandboxed check cannot see the copy's processes; test a file that the program writes"
    }
    guard signals, confinement != nil, Confinement.blocksSignals else { return nil }
    return "a confined check cannot signal the copy, even with kill -0; use `test -d /proc/PID`, or send it a request"
  }

  /// Whether its jobs can do all that those of another executor can.
  fileprivate func hasRights(of other: ProcessExecutor) -> Bool {
    let (mine, theirs) = (configuration, other.configuration)
    if isolation == .unconfined, mine.wrapper.isEmpty { return true }
    return isolation == other.isolation && mine.user == theirs.user && mine.sandbox == theirs.sandbox
      && mine.wrapper == theirs.wrapper && mine.allowsNewPrivileges == theirs.allowsNewPrivileges
      && mine.environment == theirs.environment
  }
}

extension ExecutorConfiguration {
  static let shells = ["ash", "bash", "dash", "ksh", "sh", "zsh"]
  private static let interpreters = shells + ["node", "perl", "php", "pypy", "python", "ruby"]

  /// Whether the payload is a shell script.
  var runsShellScripts: Bool { runsContainers || passesPayload(toOneOf: Self.shells) }

  /// Whether it is the wrapper `hero-container`, which runs the payload with the shell of an image.
  var runsContainers: Bool {
    command.count > 2 && command[1] == "run" && command[0].fields(separatedBy: "/").last == "hero-container"
      && command.contains("{payload_file}")
  }

  /// Whether a job chooses the code that runs: the command is a known interpreter, short options and the payload.
  fileprivate var interpretsPayload: Bool {
    command == Self.python.command || runsContainers || passesPayload(toOneOf: Self.interpreters)
  }

  private func passesPayload(toOneOf interpreters: [String]) -> Bool {
    func fileName(_ path: String) -> String { path.fields(separatedBy: "/").last ?? "" }
    var words = command[...]
    if words.first.map(fileName) == "env" { words = words.dropFirst().drop { $0.contains("=") } }
    guard let program = words.popFirst().map(fileName),
      interpreters.containsExactly(String(program.prefix { !$0.isNumber }))
    else { return false }
    let script = words.first { word in
      !(word == "pipefail" || word.first == "-" && word.count <= 5 && word.dropFirst().allSatisfy(\.isLetter))
    }
    switch payload {
    case .stdin: return script == nil
    case .file: return script == "{payload_file}"
    case .argument: return script == "{payload}"
    }
  }
}
