import JobModel
import PostgresJobStore

/// The section `store`: exactly one of `sqlite` and `postgres`.
struct StoreReading {
  enum Choice {
    /// Relative to the data directory, or absolute.
    case sqlite(path: String)
    case postgres(url: SecretReference, options: PostgresJobStore.Options)
  }

  let choice: Choice
  /// The layer that selected the store.
  let source: SettingSource

  init(in root: inout SettingReader, node: NodeName) {
    var path = "jobs.db"
    var url: SecretReference?
    // The node fills in `url` and `instance` when it opens the store.
    var options = PostgresJobStore.Options(url: "", node: node, instance: "")
    let section = root.section("store") { store in
      store.section("sqlite") { $0.fill(&path, "path", .string("a path")) }
      store.section("postgres") { postgres in
        url = postgres.optional("url", .secret)
        postgres.fill(&options.lease, "lease_seconds", seconds: PeerLease.allowedSeconds)
        postgres.fill(&options.connections, "connections", .int(3...100))
      }
      return store
    }
    let (sqliteNode, postgresNode) = (section.node["sqlite"], section.node["postgres"])

    // Within one layer the two exclude each other; across layers the higher one wins, like any setting.
    if let sqliteNode, let postgresNode, sqliteNode.source.rank == postgresNode.source.rank {
      section.findings.problem(
        "\(section.path)", "\"sqlite\" and \"postgres\" are mutually exclusive; remove one", postgresNode.source)
    }
    guard let postgresNode, postgresNode.source.rank >= sqliteNode?.source.rank ?? 0 else {
      choice = .sqlite(path: path)
      source = sqliteNode?.source ?? .builtIn
      return
    }
    if postgresNode["url"] == nil, case .object = postgresNode.value {
      section.findings.problem("\(section.path).postgres", "missing required key \"url\"", postgresNode.source)
    }
    choice = .postgres(url: url ?? .literal(Secret("")), options: options)
    source = postgresNode.source
  }
}
