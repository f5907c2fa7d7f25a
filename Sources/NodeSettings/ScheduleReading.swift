import Catalog
import Execution
import JSONRPC
import JobModel
import Terminal

extension SettingKind<[Schedule]> {
  /// A list of schedules, each validated like the parameters of `schedule.create`.
  static let schedules = SettingKind(
    expected: "a list of schedules, each with the fields of schedule.create",
    read: { node, path, findings in
      var node = node
      if case .text(let text) = node.value { node = SettingNode.parsedText(text, source: node.source) ?? node }
      guard case .list(let elements) = node.value else {
        findings.problem(path, "expected a list of schedules, got \(node.typeName)", node.source)
        return nil
      }
      var schedules: [Schedule] = []
      for (index, element) in elements.enumerated() {
        do throws(JSONRPCError) {
          var json = JSON(element.value)
          if var fields = json.objectValue, var job = fields["job"]?.objectValue, let timeout = job["timeout"] {
            if let seconds = timeout.stringValue.flatMap(TimeoutText.seconds) { job["timeout"] = .double(seconds) }
            if job["timeout"]?.doubleValue == 0 {
              findings.warning("\(path)[\(index)].job.timeout", TimeoutText.zeroNotice, node.source)
            }
            fields["job"] = .object(job)
            json = .object(fields)
          }
          let schedule = try Schedule(configured: json, path: "\(path)[\(index)]")
          if schedules.contains(where: { $0.name == schedule.name }) {
            findings.problem("\(path)[\(index)].name", "duplicate schedule name \"\(schedule.name)\"", node.source)
          }
          schedules.append(schedule)
        } catch {
          let (field, remark) = error.fault ?? ("\(path)[\(index)]", error.message)
          let problem = remark.drop { $0 == ":" || $0 == " " }
          findings.problem(
            field.hasPrefix("\(path)") ? field : "\(path)[\(index)].\(field)", String(problem), node.source)
        }
      }
      // Later checks refer to schedules by index.
      return schedules.count == elements.count ? schedules : []
    },
    show: { .array($0.map { .string($0.name.rawValue) }) })
}

extension ConfigurationChecks {
  /// Warns of schedules that cannot fire as written. These are not errors, because runners can also be registered and
  /// changed at run time.
  static func checkSchedules(_ reading: ConfigurationSchema.Reading, _ findings: ConfigurationFindings) {
    let runners = reading.runners.map(\.settings)
    let executors = ExecutorReading.builtIn + reading.executors.map(\.configuration.name.rawValue)
    for (index, schedule) in reading.schedules.enumerated() {
      func warn(_ field: String, _ message: String) {
        findings.warning("schedules[\(index)].\(field)", message, findings.source(of: "schedules"))
      }
      if case .cron(let cron, _) = schedule.timing, let warning = cron.warning { warn("cron", warning) }
      // Templates are not part of the configuration.
      if schedule.template != nil { continue }
      let (name, executor) = (schedule.job.runner.rawValue, schedule.job.executor.rawValue)
      guard let runner = runners.first(where: { $0.name == schedule.job.runner }) else {
        let hint = didYouMean(name, among: runners.map(\.name.rawValue)) ?? "the schedule fails until it is registered"
        warn("job.runner", "runner \(quoted(name)) is not configured; \(hint)")
        continue
      }
      // Remote workers bring their own executors.
      let allowed = runner.executors?.sorted().map(\.rawValue) ?? (runner.workers == .local ? executors : nil)
      guard let allowed, !allowed.contains(executor) else { continue }
      warn(
        "job.executor",
        "runner \(quoted(name)) does not allow executor \(quoted(executor)) (allowed: \(allowed.joined(separator: ", ")))"
      )
    }
  }
}
