import ArgumentParser
import SupervisorClient
import Terminal

/// The flag of the commands that collect data from all members. They print what there is, and then fail if a part is
/// missing, because scripts read the exit status and not the warnings.
struct PartialFlag: ParsableArguments {
  @Flag(help: "Exit with 0 even if a part is missing, as when a node is down.") var allowPartial = false

  /// Call it after the output.
  func check(
    _ missing: MissingMembers, one: String = MissingMembers.oneMissing, several: String = MissingMembers.severalMissing
  ) throws(CommandFailure) {
    try Shortfall(missing.gaps(one: one, several: several), isAllowed: allowPartial).check()
  }

  func check(_ answer: SupervisorClient.Answer) throws(CommandFailure) { try check(MissingMembers(answer)) }
}
