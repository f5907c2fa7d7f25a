import JSONRPC
import Supervisor
import SupervisorAPI

extension SettingKind<[Schedule]> {
  /// A list of schedules, each validated like the parameters of `schedule.create`.
  static let schedules = SettingKind(
    expected: "a list of schedules, each as schedule.create takes it",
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
          let schedule = try Schedule(configured: JSON(element.value), path: "\(path)[\(index)]")
          if schedules.contains(where: { $0.name == schedule.name }) {
            findings.problem("\(path)[\(index)].name", "is the name of another schedule, too", node.source)
          }
          schedules.append(schedule)
        } catch {
          findings.problem(
            error.data?["field"]?.stringValue ?? "\(path)[\(index)]",
            "expected \(error.data?["expected"]?.stringValue ?? error.message)", node.source)
        }
      }
      return schedules
    },
    show: { .array($0.map { .string($0.name.rawValue) }) })
}
