import ExactText
import Gossip
import JobModel
import Synchronization

/// A thread-safe cache of the cluster's templates, fed by replicated records.
package final class TemplateDirectory: Sendable {
  private let templates = Mutex<[TemplateName: Template]>([:])

  package init() {}

  package subscript(name: TemplateName) -> Template? { templates.withLock { $0[name] } }

  /// Sorted by name.
  package var all: [Template] { templates.withLock { Array($0.values) }.sorted { $0.name < $1.name } }

  /// Ignores records of other kinds.
  package func learn(_ record: Record) {
    guard record.kind == .template else { return }
    let template = Template(record)
    templates.withLock { $0[TemplateName(trusted: record.name.rawValue)] = template }
  }
}
