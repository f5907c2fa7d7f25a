import ExactText
import JSONRPC
import Supervisor

/// Something that an operator should look at, worded for the dashboard and for `status`.
struct AttentionItem {
  let kind: String
  let subject: String
  let text: String
  var detail = ""
  var since: Timestamp?
  /// Whether work is at a standstill somewhere.
  var isCritical = false
  var see = Problem.Reference.cluster

  private static let maximumDetailBytes = 4000

  var json: JSON {
    [
      "kind": .string(kind), "subject": .string(subject), "severity": isCritical ? "critical" : "warning",
      "text": .string(text), "detail": .string(detail.shortened(toBytes: Self.maximumDetailBytes)),
      "since": .time(since), "see": see.json,
    ]
  }

  /// Lists the first five names, and counts the others.
  static func some(of names: [some Name]) -> String {
    names.prefix(5).map(\.rawValue).joined(separator: ", ") + (names.count > 5 ? " and \(names.count - 5) more" : "")
  }

  static func count(_ number: Int, _ noun: String) -> String { "\(number) \(noun)\(number == 1 ? "" : "s")" }
}

extension Problem.Reference {
  fileprivate var json: JSON {
    let (type, name): (String, String?) =
      switch self {
      case .job(let id): ("job", id)
      case .schedule(let name): ("schedule", name)
      case .service(let name): ("service", name)
      case .runner(let name): ("runner", name)
      case .failures(let name): ("failures", name)
      case .webhook(let name): ("webhook", name)
      case .node(let name): ("node", name)
      case .cluster: ("cluster", nil)
      }
    return ["type": .string(type), "name": name.map(JSON.string) ?? JSON.null]
  }
}
