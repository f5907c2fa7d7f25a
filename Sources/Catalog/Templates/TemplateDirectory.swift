import Gossip
import JSONRPC
import JobModel

/// A thread-safe cache of the cluster's templates, fed by replicated records.
package final class TemplateDirectory: Sendable {
  private let templates = RecordCache<Template>(.template) { Template($0) }
  private let tenures = RecordCache<Tenure>(of: [.templateTenure]) { $0 = Tenure($1) }

  private let deployments: DeploymentDirectory

  package init(_ deployments: DeploymentDirectory) { self.deployments = deployments }

  package subscript(name: TemplateName) -> Template? {
    var template = templates[name.rawValue]
    template?.generation = tenures[name.rawValue]?.generation ?? 0
    return template
  }

  /// Returns a template that is about to run, together with the releases for which its commands are written.
  package func runnable(_ name: TemplateName) async throws(JSONRPCError) -> Template? {
    try await deployments.waitForCommits(on: self[name]?.runners ?? [])
    guard var template = self[name] else { return nil }
    for runner in template.runners where !deployments.current(of: runner).isEmpty {
      template.releases[runner] = deployments.current(of: runner).id
    }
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
