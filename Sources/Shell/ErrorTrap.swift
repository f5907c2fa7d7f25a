/// The action of a strict script's trap for `ERR`, which names the command that ends the script.
///
/// It also lets a script continue whose `sleep` or `wait` was interrupted by a signal that it handles. That is how such
/// a script gets to its clean-up or reload. `errexit` returns with the next command.
enum ErrorTrap {
  /// Keeps the text far below the limit of execve(2) for a variable.
  private static let maximumQuotedLines = 100

  /// - Parameter spans: the commands that bash knows only in part or as they were wrapped, so the trap quotes their lines.
  static func action(quoting spans: [Range<Int>], in source: [UInt8]) -> String {
    // `LINENO` is that of the failed command only on the trap's first line. In another trap, bash knows neither.
    #"""
    { hero_status=$? hero_all=${PIPESTATUS[*]} hero_line=$LINENO hero_command=${BASH_COMMAND%%$'\n'*}; \#
    hero_action=
    if [[ $- != *e* ]]; then :
    elif [[ ${hero_signal-} && "$hero_status $hero_command " =~ ^(129|130|131|138|140|143)\ (sleep|wait)\  ]]; then
      hero_action=resume
    elif ((BASH_SUBSHELL == 0)); then hero_action=report; set +x; fi; } 2>/dev/null
    if [[ $hero_action == resume ]]; then set +e -T; trap 'set -e +T; trap - DEBUG' DEBUG
    elif [[ $hero_action ]]; then
      [[ $hero_all != *' '* || $hero_command == [\(\[][\(\[]* ]] || hero_status=$hero_all
      hero_file=${BASH_SOURCE:-$0}
      if [[ $hero_file == \#(LoadedCode.copies)/* ]]; then
        hero_file=\#(LoadedCode.sourcePrefix)${hero_file##*/}; hero_file=${!hero_file-$BASH_SOURCE}
      fi
      if [[ $hero_status != *' '* && $hero_command != *'\#(GuardedText.marker)'* ]]; then :
      elif [[ $hero_file == "$0" ]]; then \#(cases(of: spans, in: source)):
      elif [[ -f $hero_file && -r $hero_file ]]; then
        mapfile -t -s $((hero_line - 1)) -n 1 hero_all <"$hero_file"; hero_command=${hero_all-$hero_command}
      fi
      [[ $hero_file == "$0" ]] || hero_line+=" of $hero_file"
      hero_advice='add `|| true`'
      [[ $hero_status != *'141 '* ]] || hero_advice='write `set +o pipefail` before it, since its reader left early'
      hero_command="line $hero_line: \`${hero_command:0:200}\`"
      [[ ! ${hero_saved+in} ]] || hero_command='a command in a trap'
      printf '%s failed with status %s; if that is expected, %s\n' "$hero_command" "${hero_status// / | }" "$hero_advice" >&2
    fi
    """#
  }

  private static func cases(of spans: [Range<Int>], in source: [UInt8]) -> String {
    let newline = UInt8(ascii: "\n")
    var (cases, quoted, line, counted) = ("", Set<Int>(), 1, 0)
    for span in spans.sorted(by: { $0.lowerBound < $1.lowerBound }) where quoted.count < maximumQuotedLines {
      line += source[counted..<span.lowerBound].count { $0 == newline }
      counted = span.lowerBound
      guard quoted.insert(line).inserted else { continue }
      let start = source[..<span.lowerBound].lastIndex(of: newline).map { $0 + 1 } ?? 0
      let end = source[span.upperBound...].firstIndex(of: newline) ?? source.count
      let words = source[start..<end].prefix(200).split { $0 <= UInt8(ascii: " ") }.joined(separator: [0x20])
      let text = shellQuoted(String(decoding: Array(words), as: UTF8.self))
      let last = line + source[span].count { $0 == newline }
      cases += "((hero_line < \(line) || hero_line > \(last))) || hero_command=\(text); "
    }
    return cases
  }
}
