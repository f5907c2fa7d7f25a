import ExactText

/// The jobs whose results decide whether a job runs, and with which item. All of them are among its dependencies.
package struct Branch: Hashable, Sendable {
  /// Makes a job one of the `maximum` members of an array, whose items another job prints.
  package struct ItemSource: Hashable, Sendable {
    package static let maximumItems = 1000

    package let list: JobID
    /// Which item the member takes, from 1.
    package var index: Int
    package let maximum: Int

    package init(list: JobID, index: Int, maximum: Int) {
      (self.list, self.index, self.maximum) = (list, index, maximum)
    }
  }

  /// A job with `StepRules.isCondition`.
  package var condition: JobID?
  /// The job is skipped if all of these are.
  package var skipWith: [JobID] = []
  package var itemFrom: ItemSource?
  /// Like `JobAttachments.inputRunners`.
  package var readableRunners: [RunnerName]?
  /// Only a node sets it, in the write that admits the member.
  package var item: ExactText?

  package init() {}

  package var sources: [JobID] { [condition, itemFrom?.list].compactMap(\.self) + skipWith }
}

/// What a member of an array gets from its list.
public struct ListItem: Hashable, Sendable {
  package let text: ExactText
  /// The number of items in the list.
  package let count: Int32

  package init(_ text: String, of count: Int) { (self.text, self.count) = (ExactText(text), Int32(count)) }

  /// Its entries in `JobOptions.text`.
  package var words: String { "array_size=\(count) item=\(JobOptions.encoded(text.rawValue))" }
}

extension Branch {
  /// The entries in `JobOptions.text`. `JobColumns.isUnused` reads `item_from`.
  var words: [String] {
    var words: [String] = []
    if let condition { words.append("if_job=\([condition].text)") }
    if !skipWith.isEmpty { words.append("skip_with=\(skipWith.text)") }
    if let itemFrom { words.append("item_from=\(itemFrom.index),\(itemFrom.maximum),\([itemFrom.list].text)") }
    if let readableRunners {
      words.append("readable=\(readableRunners.map { JobOptions.encoded($0.rawValue) }.joined(separator: ","))")
    }
    if let item { words.append("item=\(JobOptions.encoded(item.rawValue))") }
    return words
  }

  /// Sets the field that one entry of `words` names.
  mutating func read(_ name: String, _ value: String) {
    let parts = value.fields(separatedBy: ",").map { JobOptions.decoded($0.utf8) }
    switch ExactText(name) {
    case "if_job": condition = parts.first.map { JobID(trusted: $0) }
    case "skip_with": skipWith = parts.map { JobID(trusted: $0) }
    case "item_from":
      guard parts.count == 3, let index = Int(parts[0]), let maximum = Int(parts[1]), index > 0 else { return }
      itemFrom = ItemSource(list: JobID(trusted: parts[2]), index: index, maximum: maximum)
    case "readable": readableRunners = parts.map { RunnerName(trusted: $0) }
    case "item": item = ExactText(parts.first ?? "")
    default: break
    }
  }
}

extension JobOptions {
  package var branch: Branch {
    get { rareBranch.value ?? Branch() }
    set { rareBranch = newValue == Branch() ? .none : .some(newValue) }
  }
}

extension Job {
  /// The exit status with which a wrapped condition reports that its last command has returned 1.
  package static let falseStatus: Int64 = 97

  package var branch: Branch? { options?.rareBranch.value }

  /// Whether it decides about other jobs, or they about it.
  package var usesBranches: Bool { branch != nil || rules.isCondition || rules.isList }

  /// Whether it is a condition that runs inside the script which tells its last command from the others.
  package var isWrappedCondition: Bool { rules.isCondition && !payload.utf8.starts(with: "#!".utf8) }

  func with(item: ListItem) -> Job {
    var options = options ?? .plain
    (options.branch.item, options.arraySize) = (item.text, item.count)
    return with(options: options)
  }
}

extension JobRecord {
  /// Whether it has completed without a start, as its `Branch` decided.
  package var isSkipped: Bool { status == .completed && startedAt == nil && job.branch != nil }

  /// Whether it is a skipped member of an array, other than the first, which stands for the whole.
  package var isUnused: Bool { isSkipped && job.branch?.itemFrom?.index ?? 1 > 1 }

  /// Why it cannot be retried without its run: the jobs after it would follow two different results.
  package var refusalOfRetry: SupervisorError? {
    let rules = job.rules
    guard status == .completed, rules.isList || rules.isCondition, !rules.always else { return nil }
    return .nodeUnavailable(
      nil,
      "job \"\(job.id)\" is a completed \(rules.isList ? "list" : "condition"), which later steps follow; "
        + "repeat it with them by running the pipeline with --resume --from \(job.stepName ?? "STEP")")
  }
}

extension WorkOutcome {
  /// The result of a condition; `nil` if it has failed.
  func decision(of job: Job) -> JobResult? {
    if isSuccess { return .success("true") }
    return cause == nil && exitStatus == (job.isWrappedCondition ? Job.falseStatus : 1) ? .success("false") : nil
  }
}
