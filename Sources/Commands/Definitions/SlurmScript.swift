import Terminal

/// The `#SBATCH` lines and Slurm variables of a script, with their equivalents. "Migrating from Slurm" has the same
/// tables.
struct SlurmScript {
  private var directives: [(found: String, option: String, value: String)] = []
  /// The rows for what the commands use.
  private var uses: [(found: String, equivalent: String)] = []

  private static let maximumRows = 50
  private static let maximumLineBytes = 1000
  private static let unsupported = "no equivalent"
  private static let longNames: [Character: String] = [
    "a": "array", "c": "cpus-per-task", "t": "time", "p": "partition", "G": "gpus", "C": "constraint", "D": "chdir",
    "d": "dependency", "b": "begin", "J": "job-name", "o": "output", "e": "error", "i": "input", "w": "nodelist",
    "N": "nodes", "n": "ntasks", "A": "account",
  ]
  private static let variables = [
    "SLURM_ARRAY_TASK_ID": "$HERO_INDEX", "SLURM_ARRAY_JOB_ID": "$HERO_CONTEXT_ID", "SLURM_JOB_ID": "$HERO_JOB_ID",
    "SLURM_JOBID": "$HERO_JOB_ID", "SLURM_CPUS_PER_TASK": "$HERO_CPUS", "SLURM_CPUS_ON_NODE": "$HERO_CPUS",
    "SLURM_MEM_PER_NODE": "$HERO_MEMORY, in bytes", "SLURM_JOB_PARTITION": "$HERO_RUNNER",
    "SLURMD_NODENAME": "$HERO_NODE", "SLURM_JOB_NODELIST": "$HERO_NODE", "SLURM_SUBMIT_DIR": "$PWD, with --directory",
    "SLURM_JOB_GPUS": "$CUDA_VISIBLE_DEVICES",
  ]

  init(_ script: String) {
    var seen: Set<String> = []
    var loadsModules = false
    for line in script.utf8.split(separator: 0x0A) where directives.count + uses.count <= Self.maximumRows {
      let text = line.drop { $0 == 0x20 || $0 == 0x09 }
      if text.starts(with: "#SBATCH".utf8) {
        add(directive: String(decoding: text.dropFirst(7).prefix(Self.maximumLineBytes), as: UTF8.self))
      }
      if text.first == UInt8(ascii: "#") { continue }
      if ["module ", "ml "].contains(where: { text.starts(with: $0.utf8) }) { loadsModules = true }
      for word in text.split(whereSeparator: { $0 != 0x5F && ($0 < 0x41 || $0 > 0x5A) })
      where word.starts(with: "SLURM_".utf8) || word.starts(with: "SLURMD_".utf8) {
        let name = String(decoding: word.prefix(64), as: UTF8.self)
        if seen.insert(name).inserted { uses.append(("$\(name)", Self.variables[name] ?? Self.unsupported)) }
      }
    }
    let isLoginShell = script.prefix { $0 != "\n" }.split(separator: " ").contains { $0 == "-l" || $0 == "--login" }
    if loadsModules, !isLoginShell, !directives.isEmpty || !uses.isEmpty {
      uses.append(("module", "needs #!/bin/bash -l as the first line, and set -e to stop if it fails"))
    }
  }

  /// The CPUs of the whole job.
  private var cpus: Int {
    func count(_ options: String...) -> Int {
      directives.last { options.contains($0.option) }.flatMap { UInt16($0.value) }.map { Int($0) } ?? 1
    }
    return count("cpus-per-task") * count("ntasks", "ntasks-per-node")
  }

  /// `nil` if the script does not use Slurm.
  var notice: String? {
    let rows = directives.map { (found: $0.found, equivalent: equivalent(of: $0.option, $0.value)) } + uses
    if rows.isEmpty { return nil }
    var lines = ["#SBATCH lines are ignored, and Slurm's variables are not set; see \"Migrating from Slurm\""]
    lines += rows.prefix(Self.maximumRows).map { "  \($0.found)  ->  \($0.equivalent)".printable() }
    if rows.count > Self.maximumRows { lines.append("  and more") }
    return lines.joined(separator: "\n")
  }

  private mutating func add(directive: String) {
    var words = Self.words(of: directive)[...]
    while let word = words.popFirst() {
      var (found, name, value) = (word, "", "")
      if word.hasPrefix("--") {
        name = String(word.dropFirst(2).prefix { $0 != "=" })
        value = String(word.dropFirst(name.count + 3))
      } else if word.hasPrefix("-"), let letter = word.dropFirst().first {
        (name, value) = (Self.longNames[letter] ?? "", String(word.dropFirst(2)))
      }
      if value.isEmpty, words.first?.hasPrefix("-") == false {
        value = words.removeFirst()
        found += " \(value)"
      }
      directives.append((found, name, value))
    }
  }

  /// Splits at white space outside quotes, up to a comment.
  private static func words(of text: String) -> [String] {
    var words = [""]
    var quote: Character?
    for character in text {
      if character == quote {
        quote = nil
      } else if quote == nil, character == "\"" || character == "'" {
        quote = character
      } else if quote == nil, character == "#" {
        break
      } else if quote == nil, character.isWhitespace {
        words.append("")
      } else {
        words[words.count - 1].append(character)
      }
    }
    return words.filter { !$0.isEmpty }
  }

  private func equivalent(of option: String, _ value: String) -> String {
    switch option {
    case "array":
      let parts = value.split(separator: "%").map { shellWord(String($0)) }
      return "--array \(parts.first ?? "RANGES")" + (parts.count > 1 ? " --limit KEY:\(parts[1])" : "")
    case "time": return "--timeout \(Self.duration(value) ?? "DURATION")"
    case "cpus-per-task": return "--resource cpus=\(shellWord(value))"
    case "mem": return "--resource memory=\(Self.size(value, times: 1) ?? "SIZE")"
    case "mem-per-cpu":
      return "--resource memory=\(Self.size(value, times: cpus) ?? "SIZE"), for \(counted(cpus, "CPU"))"
    case "mem-per-gpu": return "--resource memory=SIZE, for the whole job"
    case "gres" where value.prefix(while: { $0 != ":" }) != "gpu" || value.contains(","), "licenses":
      return "--resource NAME=COUNT"
    case "gres", "gpus", "gpus-per-node", "gpus-per-task":
      let parts = value.split(separator: ":").filter { $0 != "gpu" }
      let count = parts.last.flatMap { Int($0) } ?? 1
      return "--resource gpus=\(count)" + (parts.contains { Int($0) == nil } ? " --require LABEL=VALUE" : "")
    case "partition": return "--runner \(value.contains(",") ? "NAME" : shellWord(value))"
    case "constraint", "nodelist": return "--require LABEL=VALUE"
    case "chdir": return "--directory \(value.hasPrefix("/") ? shellWord(value) : "ABSOLUTE_PATH")"
    case "dependency" where value == "singleton": return "--limit KEY:1"
    case "dependency" where value.hasPrefix("afterok:"): return "--after ID"
    case "dependency" where value.hasPrefix("afterany:"): return "--after ID --on-failure run"
    case "begin": return "--run-at TIME"
    case "nice": return "--priority NUMBER, where higher starts first"
    case "job-name": return "--id ID, which must be new for each run"
    case "account": return "--caller \(shellWord(value))"
    case "export": return "--env NAME=VALUE"
    case "input": return "--stdin \(shellWord(value))"
    case "output", "error": return "job logs ID"
    case "no-requeue": return "--max-attempts 1"
    case "mail-type", "mail-user": return "a webhook that sends mail"
    case "nodes", "ntasks", "ntasks-per-node":
      return value == "1" ? "not needed" : "\(Self.unsupported): a job is one script on one node"
    default: return Self.unsupported
    }
  }

  /// Converts an amount of memory. Slurm's units are binary, and 0 is all of a node's memory.
  private static func size(_ text: String, times factor: Int) -> String? {
    let digits = text.prefix(while: \.isNumber)
    let unit = text.dropFirst(digits.count).first?.uppercased() ?? "M"
    guard let (amount, overflows) = Int(digits)?.multipliedReportingOverflow(by: factor), amount > 0, !overflows,
      ["K", "M", "G", "T"].contains(unit)
    else { return nil }
    return "\(amount)\(unit)iB"
  }

  /// Converts `M`, `M:S`, `H:M:S`, `D-H`, `D-H:M` and `D-H:M:S`.
  private static func duration(_ text: String) -> String? {
    if ["unlimited", "infinite", "-1"].contains(text.lowercased()) { return "none" }
    let parts = text.split(omittingEmptySubsequences: false) { $0 == "-" || $0 == ":" }
    let numbers = parts.compactMap { UInt32($0) }
    let units = text.contains("-") ? "dhms" : parts.count == 3 ? "hms" : "ms"
    guard numbers.count == parts.count, numbers.count <= units.count else { return nil }
    let duration = zip(numbers, units).filter { $0.0 > 0 }.map { "\($0.0)\($0.1)" }.joined()
    return duration.isEmpty ? "none" : duration
  }
}
