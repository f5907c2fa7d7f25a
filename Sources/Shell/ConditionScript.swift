/// The script of a condition. Many commands return 1 for an error, so that status means false only from the last
/// statement, and there neither from `cd` nor from a command that feeds a pipe.
package enum ConditionScript {
  private static let pipeCheck = #"""
    hero_all=${PIPESTATUS[*]}; [[ $hero_all != *" "* || ${hero_all% *} != *[1-9]* ]] || \#
    { echo "a command before the end of the pipeline failed: status ${hero_all// / | }" >&2; exit 2; }
    """#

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
      set -e; \#(earlier)hero_last=$?; set +e; (set -e; cd() { command cd "$@" || exit 2; }; \#
      [ -z "${BASH_VERSION-}" ] || command trap '\#(pipeCheck)' ERR; (exit $hero_last) && :; \#(last)

      ); hero_last=$?; case $hero_last in 1) exit \#(falseStatus);; \#(falseStatus)) exit 2;; esac; exit $hero_last
      """#
  }
}
