/// The script of a condition. Many commands return 1 for an error, so that status means false only from the last
/// statement, and there neither from `cd` nor after a failed command whose output is read.
package enum ConditionScript {
  /// The action for `ERR` in the last statement. It signals the script's shell if the failed command was writing into a
  /// pipe, whose reader would take the missing output for an answer. Descriptor 9 is the script's own output.
  private static let pipeCheck = #"""
    hero_all=" ${PIPESTATUS[*]}"; \#
    if [[ ${hero_all% *} == *[1-9]* || -p /dev/fd/1 && ! /dev/fd/1 -ef /dev/fd/9 ]]; then kill -USR1 $$; fi
    """#
  private static let pipeFailure =
    "a command failed whose output the condition reads through | or $(...); if that is expected, add `|| true` to it"

  /// Why a script cannot be a condition. It continues the name of the script's field.
  package static func refusal(of script: String) -> String? {
    if script.utf8.starts(with: "#!".utf8) { return nil }
    let source = GuardedText.withUnixLines(Array(script.utf8))
    let commands = ShellCommands(source)
    if let offset = commands.errorOffset {
      let line = source[..<offset].count { $0 == UInt8(ascii: "\n") } + 1
      return
        "cannot be parsed at line \(line); write a shell command that exits with 0 to run the step, or 1 to skip it"
    }
    return commands.lastStatement == nil ? "has no command" : StrictScript.refusal(of: script)
  }

  /// Returns a script with the same line numbers, which exits with `falseStatus` if the condition is false.
  package static func wrapping(_ script: String, falseStatus: Int64) -> String {
    let source = GuardedText.withUnixLines(Array(script.utf8))
    let start = ShellCommands(source).lastStatement ?? source.count
    let (earlier, last) = (
      String(decoding: source[..<start], as: UTF8.self), String(decoding: source[start...], as: UTF8.self)
    )
    return #"""
      set -e; \#(earlier)hero_last=$? hero_failed=; set +e; command trap hero_failed=1 USR1; \#
      (set -e; cd() { command cd "$@" || exit 2; }; \#
      [ -z "${BASH_VERSION-}" ] || { set -E; command trap '\#(pipeCheck)' ERR; }; (exit $hero_last) && :; \#(last)

      ) 9>&1; hero_last=$?; case $hero_last.$hero_failed in 1.) exit \#(falseStatus);; \#(falseStatus).*) exit 2;;
      1.1) echo '\#(pipeFailure)' >&2; exit 2;; esac; exit $hero_last
      """#
  }
}
