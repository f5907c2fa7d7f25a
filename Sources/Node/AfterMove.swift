/// What the last program of a move to PostgreSQL passes to the node. The move's note is gone by then.
struct AfterMove: Sendable {
  /// For how long a runner waits for the node that has imported it, since the nodes do not start at the same moment.
  static let reservation = Duration.seconds(60)
  private static let name = "_HERO_AFTER_MOVE"

  let isDrained: Bool

  var variable: String { "\(Self.name)=\(isDrained ? "drained" : "open")" }

  static func take() -> AfterMove? { Reexecution.takeVariable(name).map { AfterMove(isDrained: $0 == "drained") } }
}
