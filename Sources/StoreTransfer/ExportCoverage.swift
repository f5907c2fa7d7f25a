import Gossip

/// Says for each kind of record whether an export carries it. `ExportCoverageTests` fails if one is in neither list,
/// and `test_export_coverage.py` does the same for tables and columns.
enum ExportCoverage {
  static let exportedKinds: [UInt8: String] = [
    2: "API keys and revocations",
    4: "runner settings and pauses",
    5: "schedules",
    6: "last firings",
    8: "the oldest protocol that can read the other records",
    15: "the creators of API keys",
    18: "sources of schedules",
    19: "triggered runs",
    33: "outcomes of schedules",
    34: "alerts",
    29: "secrets, encrypted",
    31: "the names under which runners were applied",
    32: "the names under which schedules were applied",
  ]

  /// Nodes work these out again, or they are true only of the exporting cluster.
  static let derivedKinds: [UInt8: String] = [
    1: "forgotten members",
    3: "isolated members",
    7: "labels, from each node's configuration",
    13: "join tokens",
    14: "names reserved by joins",
    16: "the creators of join tokens",
    17: "why a schedule cannot fire",
    25: "what a member held when it stopped",
    27: "the pause of an import",
    35: "dashboard logins",
  ]

  /// A kind that only a newer peer knows is exported, since it may be a user's.
  static func exports(_ record: Record) -> Bool { derivedKinds[record.kind.rawValue] == nil }
}
