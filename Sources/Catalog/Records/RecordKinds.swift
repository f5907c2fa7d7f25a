import Gossip

// The kinds of replicated record. `Gossip` numbers its own: 1, 3, 8, 9 and 89. A number is never reused.

extension RecordKind {
  package static let key = RecordKind(rawValue: 2)
  package static let runnerSettings = RecordKind(rawValue: 4)
  package static let schedule = RecordKind(rawValue: 5)
  package static let lastFiring = RecordKind(rawValue: 6)
  package static let labels = RecordKind(rawValue: 7)
  package static let joinToken = RecordKind(rawValue: 13)
  package static let nameReservation = RecordKind(rawValue: 14)
  package static let keyCreator = RecordKind(rawValue: 15)
  package static let tokenCreator = RecordKind(rawValue: 16)
  package static let scheduleProblem = RecordKind(rawValue: 17)
  package static let scheduleSource = RecordKind(rawValue: 18)
  package static let scheduleTriggers = RecordKind(rawValue: 19)
  /// A tombstone for a removed runner, which outlasts the removed claim.
  package static let runnerRemoval = RecordKind(rawValue: 20)
  package static let departure = RecordKind(rawValue: 25)
  package static let restoreHold = RecordKind(rawValue: 27)
  package static let secret = RecordKind(rawValue: 29)
  package static let runnerOwner = RecordKind(rawValue: 31)
  package static let scheduleOwner = RecordKind(rawValue: 32)
  package static let scheduleRuns = RecordKind(rawValue: 33)
  package static let failureStreak = RecordKind(rawValue: 82)
  package static let firingGap = RecordKind(rawValue: 83)
  package static let scheduleLeftovers = RecordKind(rawValue: 84)
  package static let backfill = RecordKind(rawValue: 91)
  package static let backfillProgress = RecordKind(rawValue: 92)
  package static let alert = RecordKind(rawValue: 34)
  package static let login = RecordKind(rawValue: 35)
  package static let health = RecordKind(rawValue: 40)
  package static let problemNotice = RecordKind(rawValue: 41)
  package static let replacedMember = RecordKind(rawValue: 42)
  package static let lastMember = RecordKind(rawValue: 43)
  package static let webhook = RecordKind(rawValue: 45)
  package static let webhookOwner = RecordKind(rawValue: 46)
  package static let service = RecordKind(rawValue: 47)
  package static let serviceOwner = RecordKind(rawValue: 48)
  package static let settledRevision = RecordKind(rawValue: 49)
  package static let haltedRollout = RecordKind(rawValue: 50)
  package static let serviceSite = RecordKind(rawValue: 75)
  package static let placementOverride = RecordKind(rawValue: 85)
  package static let template = RecordKind(rawValue: 51)
  package static let templateOwner = RecordKind(rawValue: 52)
  package static let nodeResources = RecordKind(rawValue: 58)
  package static let templateTenure = RecordKind(rawValue: 59)
  package static let runnerTenure = RecordKind(rawValue: 60)
  package static let runNote = RecordKind(rawValue: 64)
  package static let deployment = RecordKind(rawValue: 86)
  package static let plan = RecordKind(rawValue: 90)
  package static let runnerProblems = RecordKind(rawValue: 87)
  /// Exists once a key that is not an admin's could submit jobs.
  package static let submitters = RecordKind(rawValue: 88)
  package static let runnerDefaults = RecordKind(rawValue: 70)
  package static let runnerDefaultsOwner = RecordKind(rawValue: 71)

  /// How far a record travels beyond the members' disks.
  package enum Reach: Sendable {
    /// It describes a member. It must work while a shared store is down, and must not outlive the members.
    case members
    /// Into a shared store. Nodes work it out again, or it is true only of this cluster.
    case store
    /// Into a shared store and into exports.
    case export
  }

  /// A kind without a rule expires by its own contents, so the module that decodes them supplies the rule.
  package static let table: [RecordKind: (reach: Reach, rule: RecordRule?)] = [
    .forgottenMember: (.members, nil),
    .isolatedMember: (.members, nil),
    .voter: (.members, .keepingTombstones(days: 365)),
    .labels: (.members, .standard),
    .nodeResources: (.members, .standard),
    .health: (.members, RecordRule(droppedAt: { $0.version + 4 * 86_400_000 })),
    .replacedMember: (.members, RecordRule(droppedAt: { $0.version + 30 * 86_400_000 })),
    .lastMember: (.members, .standard),
    .departure: (.members, RecordRule(droppedAt: { $0.version + 30 * 86_400_000 })),

    .cutoff: (.store, nil),
    .joinToken: (.store, nil),
    .tokenCreator: (.store, nil),
    .nameReservation: (.store, nil),
    .login: (.store, nil),
    .serviceSite: (.store, .standard),
    .placementOverride: (.store, .standard),
    .scheduleProblem: (.store, .standard),
    .failureStreak: (.store, .standard),
    .firingGap: (.store, .standard),
    .scheduleLeftovers: (.store, .standard),
    .problemNotice: (.store, .standard),
    .runnerProblems: (.store, .standard),
    .runnerRemoval: (.store, .standard),
    .restoreHold: (.store, RecordRule()),

    .key: (.export, nil),
    .keyCreator: (.export, nil),
    .submitters: (.export, .standard),
    .runnerSettings: (.export, .standard),
    .runnerOwner: (.export, .standard),
    .runnerDefaults: (.export, .standard),
    .runnerDefaultsOwner: (.export, .standard),
    .schedule: (.export, .standard),
    .scheduleOwner: (.export, .standard),
    .scheduleSource: (.export, .standard),
    .scheduleTriggers: (.export, .standard),
    .scheduleRuns: (.export, .standard),
    .backfill: (.export, .standard),
    .backfillProgress: (.export, .standard),
    .lastFiring: (.export, .standard),
    .runNote: (.export, .withCutoff),
    .alert: (.export, .standard),
    // A node may return with a deleted secret after a long time.
    .secret: (.export, .keepingTombstones(days: 365)),
    .webhook: (.export, .keepingTombstones(days: 365)),
    .webhookOwner: (.export, .standard),
    .service: (.export, .keepingTombstones(days: 365)),
    .deployment: (.export, .keepingTombstones(days: 365)),
    .plan: (.export, .withCutoff),
    .serviceOwner: (.export, .standard),
    .settledRevision: (.export, .standard),
    .haltedRollout: (.export, .standard),
    .template: (.export, .keepingTombstones(days: 365)),
    .templateOwner: (.export, .standard),
    .templateTenure: (.export, Tenure.rule),
    .runnerTenure: (.export, Tenure.rule),
  ]

  /// The kinds that users define. With a store for each node, they change only with a majority.
  package static let definitions: Set<RecordKind> = [
    .key, .keyCreator, .joinToken, .tokenCreator, .runnerSettings, .runnerOwner, .runnerDefaults, .runnerDefaultsOwner,
    .schedule, .scheduleOwner, .scheduleSource, .secret, .webhook, .webhookOwner, .service, .serviceOwner, .deployment,
    .plan, .template, .templateOwner,
  ]

  /// The protocol floor is exported, and so is a kind that only a newer peer knows, since it may be a user's.
  package var reach: Reach { Self.table[self]?.reach ?? .export }
}

extension RecordRule {
  package static let standard = keepingTombstones(days: 30)

  /// For a kind whose names are not reused, so that its tombstones could fill the quota before they expire.
  fileprivate static var withCutoff: RecordRule {
    var rule = standard
    rule.acceptsCutoff = true
    return rule
  }

  /// The newest record wins. Its `version` serves as the time of the change, in milliseconds since 1970.
  fileprivate static func keepingTombstones(days: UInt64) -> RecordRule {
    var rule = RecordRule(droppedAt: { $0.isRemoved ? $0.version + days * 86_400_000 : nil })
    rule.remembersRemovals = true
    return rule
  }
}

extension RecordRules {
  /// The rules of `RecordKind.table`, and those that it leaves to other modules.
  package init(adding others: [RecordKind: RecordRule]) {
    self.init(RecordKind.table.compactMapValues { $0.rule }.merging(others) { $1 })
  }
}
