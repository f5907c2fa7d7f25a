/// Guards the code that a strict script reads while it runs: a sourced file, or the text of `eval` or `trap`.
///
/// `pipefail` applies to that code too. So each such command first passes its words to a function, which has this
/// program rewrite the code. The command itself then runs outside the function, where `declare` keeps its scope.
package enum LoadedCode {
  /// The flag that runs this program as that filter. It is followed by the number of a copy, or an empty word.
  package static let argument = "--guard-script"

  /// Both do nothing in a shell that lacks the function, such as one that has received an exported function.
  static let opener = #"{ ${hero_guard+"hero_guard"} "#
  static let closer = #" && eval "${hero_text-}"; }"#

  /// Bash reads a rewritten file from the descriptor `N` in this directory, and would take that for its name. The array
  /// `sourcePrefix` + `N` holds what `BASH_SOURCE` would have held.
  static let copies = "/proc/self/fd"
  static let sourcePrefix = "hero_source_"

  /// Returns the rewritten code, or nothing if it should run as it is.
  /// - Parameter copy: the descriptor from which bash reads the file that the code belongs to.
  package static func guarded(_ code: [UInt8], copy: Int?) -> [UInt8] {
    let source = GuardedText.withUnixLines(code)
    let commands = ShellCommands(source)
    guard commands.errorOffset == nil else { return [] }
    let result = GuardedText(source, commands, sourceVariable: copy.map { "\(sourcePrefix)\($0)" }).bytes
    return result == code ? [] : result
  }

  /// Defines `hero_guard`, which sets `hero_text` to the command to run. Its pattern spares most code the filter. Nothing
  /// in it may fail, since the script can have its own trap for `ERR`. If the job cannot run the filter, it ends rather
  /// than take a wrong branch.
  ///
  /// `hero_enter` and `hero_leave` surround the action of each trap, which can run between `hero_guard` and its command.
  /// They also tell `ErrorTrap` that the script has handled a signal, and whether it is in a trap.
  static func functions(program: String) -> String {
    #"""
    hero_guard= hero_saved=(); declare -A hero_copies=()
    hero_return() { return $1; }
    hero_enter() {
      { local hero_status=$? -; set +ax; } 2>/dev/null
      hero_signal=1 hero_saved=("${hero_text-}" "${hero_copy-}" "${hero_saved[@]}")
      return $hero_status
    }
    hero_leave() {
      { local -; set +ax; } 2>/dev/null
      hero_text=${hero_saved[0]} hero_copy=${hero_saved[1]} hero_saved=("${hero_saved[@]:2}")
    }
    hero_guard() {
      { local hero_status=$? -; set +ax -f; } 2>/dev/null
      printf -v hero_text '%q ' "$@"
      [[ $1 != builtin && $1 != command ]] || shift
      [[ ${2-} != -- ]] || set -- "$1" "${@:3}"
      local IFS=: hero_path=${2-} hero_code= hero_new= hero_fd= hero_dir
      [[ ${BASH_SOURCE[1]-} != \#(copies)/* ]] || hero_fd=${BASH_SOURCE[1]##*/}
      case $1 in
        eval) printf -v hero_code '%s ' "${@:2}" ;;
        trap) [[ $# -gt 2 && $2 == [!0-9-]* ]] || return 0; hero_code=$2 ;;
        *)
          [[ $hero_path == */* ]] || for hero_dir in ${PATH-}; do
            if [[ -f $hero_dir/$hero_path ]]; then hero_path=$hero_dir/$hero_path; break; fi
          done
          [[ -r $hero_path && ! -d $hero_path ]] || return 0
          hero_code=$(<"$hero_path")
          hero_fd=${hero_copies[$hero_path]:=$((100 + ${#hero_copies[@]} % 150))} ;;
      esac
      case $hero_code in
        *[\|$'\r']* | *'(('* | *'let '* | *'. '* | *source* | *eval* | *trap* | *wait* | *BASH_SOURCE*)
          if ! hero_new=$(trap '' HUP INT QUIT USR1 USR2 TERM
            exec \#(shellQuoted(program)) \#(argument) "$hero_fd" <<<"$hero_code")
          then
            if [[ -o pipefail && ${hero_code//||} == *\|* ]]; then
              printf '%s\n' "cannot check the pipelines of \`$1\`; write \`set +o pipefail\` before it" >&2
              exit 126
            fi
            hero_new=
          fi ;;
      esac
      if [[ $1 == trap ]]; then
        printf -v hero_new 'hero_enter && :; eval %q; hero_leave' "${hero_new:-$hero_code}"
        printf -v hero_text '%q ' trap "$hero_new" "${@:3}"
      elif [[ $1 == eval ]]; then
        [[ ! $hero_new ]] || printf -v hero_text 'eval %q' "$hero_new"
      elif [[ $hero_new || ! -f $hero_path ]]; then
        hero_copy=${hero_new:-$hero_code}
        eval "\#(sourcePrefix)$hero_fd"'=("$hero_path" "${BASH_SOURCE[@]:1}")'
        printf -v hero_text '%q ' . \#(copies)/"$hero_fd" "${@:3}"
        hero_text+="$hero_fd<<<\"\$hero_copy\""
      fi
      ((hero_status == 0)) || hero_text="hero_return $hero_status && :; $hero_text"
    }
    """#
  }
}
