import Gossip
import JobModel

/// A thread-safe cache of the cluster's templates, fed by replicated records.
package final class TemplateDirectory: Sendable {
  private let templates = RecordCache<Template>(.template) { Template($0) }
  private let tenures = RecordCache<Tenure>(of: [.templateTenure]) { $0 = Tenure($1) }

  package init() {}

  package subscript(name: TemplateName) -> Template? {
    var template = templates[name.rawValue]
    template?.generation = tenures[name.rawValue]?.generation ?? 0
    return template
  }

  /// Sorted by name.
  package var all: [Template] { templates.all.values.compactMap { self[$0.name] }.sorted { $0.name < $1.name } }

  /// Ignores records of other kinds.
  package func learn(_ record: Record) {
    templates.learn(record)
    tenures.learn(record)
  }
}
