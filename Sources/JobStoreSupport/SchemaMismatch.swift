/// The messages for a store whose schema version this program cannot use.
package enum SchemaMismatch {
  /// For a store that a newer program has migrated.
  package static func tooNew(found: Int, known: Int) -> String {
    "it has schema version \(found), but this program supports up to \(known); start the newer program"
  }

  /// For a restart in place, which has no time for a migration. The Debian package looks for the words "needs a full
  /// restart", and would then kill the node's jobs without asking.
  package static func pendingMigration(found: Int, known: Int) -> String {
    "the store must be migrated from schema version \(found) to \(known), which can outlast a restart in place; "
      + "drain this node, then stop it and start it again"
  }

  /// For a reading command, which never migrates.
  package static func tooOldToRead(found: Int, known: Int) -> String {
    "it has schema version \(found), but this program reads version \(known); use the older hero-supervisor binary "
      + "(0.1.0) that its nodes run, or upgrade the nodes first"
  }
}
