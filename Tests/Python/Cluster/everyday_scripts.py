"""Scripts as people write them, each with the outcome that its author expects under default settings.

Each runs in an empty directory, with the `PROGRAMS` on its PATH. `$BIG` names a file of the numbers 1 to 200,000, which
is larger than any pipe's buffer, so a reader that leaves early always interrupts its writer.
"""

import base64
from typing import NamedTuple

PROGRAMS = {
    # Like the real one, it joins its arguments into a command for a shell, which reads the caller's input.
    "ssh": r"""#!/bin/sh
while case $1 in -*) ;; *) false ;; esac; do
    case $1 in -n) exec </dev/null ;; -[oip]) shift ;; esac
    shift
done
if [ "$1" = down ]; then echo "ssh: connect to host down port 22: Connection refused" >&2; exit 255; fi
shift
exec /bin/sh -c "$*"
""",
    "server": r"""#!/usr/bin/env python3
import os, socket
listener = socket.socket(socket.AF_UNIX)
listener.bind("starting")
listener.listen()
os.rename("starting", "socket")
while True:
    with listener.accept()[0] as connection:
        connection.sendall(b"pong")
""",
    "server-tests": r"""#!/usr/bin/env python3
import os, socket, sys, time
while not os.path.exists("socket"):
    time.sleep(0.02)
connection = socket.socket(socket.AF_UNIX)
connection.connect("socket")
passed = connection.recv(4) == b"pong" and "--fail" not in sys.argv
print("passed" if passed else "failed")
sys.exit(not passed)
""",
    # Without -i, the real one passes no input on.
    "docker": '#!/bin/sh\nif [ "$2" = -i ]; then shift; else exec </dev/null; fi\nshift 2\nexec "$@"\n',
    "broken-dump": "#!/bin/sh\necho 'CREATE TABLE t'\necho 'connection lost' >&2\nexit 3\n",
}


class Script(NamedTuple):
    text: str
    status: str
    stdout: str
    # What the job's error or its stderr must contain.
    mentions: tuple[str, ...] = ()


def completes(text, stdout=""):
    return Script(text, "completed", stdout)


def fails(text, *mentions, stdout=""):
    return Script(text, "failed", stdout, mentions)


HEAD = {
    "head": completes("cat $BIG | head -n 2", "1\n2\n"),
    "head after sort": completes("cat $BIG | sort -rn | head -2; echo end", "200000\n199999\nend\n"),
    "head in the middle": completes("cat $BIG | head -3 | tail -1", "3\n"),
    "head twice": completes("cat $BIG | head -100000 | sort -rn | head -1", "100000\n"),
    "head without spaces": completes("cat $BIG|head -1>first;cat first", "1\n"),
    "head by its path": completes("cat $BIG | /usr/bin/head -1", "1\n"),
    "head with a variable": completes("LC_ALL=C sort -n $BIG | LC_ALL=C head -1", "1\n"),
    "head of both streams": completes("cat $BIG 2>&1 | head -1\ncat $BIG |& head -1", "1\n1\n"),
    "head in a substitution": completes('first=$(cat $BIG | head -1)\necho "$first"', "1\n"),
    "head in a quoted substitution": completes('first="$(cat "$BIG" | head -1)"\necho "$first"', "1\n"),
    "head in backticks": completes("first=`cat $BIG | head -1`\necho $first", "1\n"),
    "head in a function": completes("first() {\n  cat $1 | head -1\n}\nfirst $BIG\necho end", "1\nend\n"),
    "head as a function": completes("top() { head -n 1; }\ncat $BIG | top\necho end", "1\nend\n"),
    "head in a loop": completes("for n in 1 2; do cat $BIG | head -$n | tail -1; done", "1\n2\n"),
    "head in a case": completes("case a in\n  a|b) cat $BIG | head -1 ;;\n  *) echo no ;;\nesac", "1\n"),
    "head in a subshell": completes("(cd / && cat $BIG | head -1)\necho end", "1\nend\n"),
    "head after &&": completes("true && cat $BIG | head -1 && echo end", "1\nend\n"),
    "head on its own line": completes("cat $BIG |\n  sort -n | # smallest first\n  head -1", "1\n"),
    "head after a backslash": completes("cat $BIG \\\n  | sort -n \\\n  | head -1", "1\n"),
    "head of a loop": completes('while read -r n; do echo "n$n"; done <$BIG | head -1', "n1\n"),
    "head of a group": completes("{ echo title; cat $BIG; } | head -2", "title\n1\n"),
    "head of a function": completes("rows() { cat $BIG; }\nrows | head -1", "1\n"),
    "head of a variable": completes('all=$(cat $BIG)\necho "$all" | head -1', "1\n"),
    "head of a here-document": completes("cat - $BIG <<END | head -2\ntitle\nEND\necho end", "title\n1\nend\n"),
    "head into a loop": completes("cat $BIG | head -2 | while read -r n; do echo n$n; done", "n1\nn2\n"),
    "head under time": completes("time cat $BIG | head -1", "1\n"),
    "head of an archive": completes("gzip -c $BIG >big.gz\nzcat big.gz | head -1", "1\n"),
    "head of xargs": completes("echo $BIG | xargs cat | head -1", "1\n"),
    "head of Python": completes("python3 -c 'for n in range(10**6): print(n)' | head -1\necho end", "0\nend\n"),
    "head of a writer that ignores SIGPIPE": completes("(trap '' PIPE; cat $BIG) | head -1", "1\n"),
    "head after tee": completes("cat $BIG | tee copy | head -1\nwc -l <copy", "1\n200000\n"),
    "head of a stream that goes quiet": completes("echo ready >log\ntail -f log | head -1", "ready\n"),
    "head of a dump that breaks": fails(
        "broken-dump | head -1\necho no", "broken-dump", "line 1", stdout="CREATE TABLE t\n"
    ),
    "head of a group that fails": fails("{ ls absent; echo no; } | head -1\necho no", "ls absent", "line 1"),
    "head only as text": completes("echo 'a | head -1' \"b | grep -q c\" # d | head", "a | head -1 b | grep -q c\n"),
    "head of a missing file": fails("cat absent | head -1\necho no", "cat absent", "line 1"),
    "head of a missing program": fails("true\nno-such-report | sort | head\necho no", "no-such-report", "line 2"),
    "a random password": completes("word=$(tr -dc a-z </dev/urandom | head -c 12)\necho ${#word}", "12\n"),
    "a random word by fold": completes("cat /dev/urandom | tr -dc a-z | fold -w 8 | head -n 1 | wc -c", "9\n"),
}

GREP = {
    "grep -q": completes("cat $BIG | grep -q 1\necho found", "found\n"),
    "grep -q in if": completes("if cat $BIG | grep -q 1; then echo yes; else echo no; fi", "yes\n"),
    "grep -q in if, no match": completes("if cat $BIG | grep -q x; then echo yes; else echo no; fi", "no\n"),
    "grep -iq in elif": completes("if false; then :\nelif cat $BIG | grep -iq 1; then echo yes; fi", "yes\n"),
    "grep --quiet": completes("cat $BIG | grep --quiet 1 && echo yes || echo no", "yes\n"),
    "grep with -q last": completes("cat $BIG | grep -E '^(1|2)$' -q && echo yes || echo no", "yes\n"),
    "egrep -q": completes("cat $BIG | egrep -q '1|2' && echo yes || echo no", "yes\n"),
    "grep -q after !": completes("if ! cat $BIG | grep -q 1; then echo absent; else echo present; fi", "present\n"),
    "grep -q in until": completes("until cat $BIG | grep -q 1; do echo again; break; done; echo up", "up\n"),
    "grep -q in a function": completes(
        'has() { cat $BIG | grep -qx "$1"; }\nhas 7 && echo 7\nhas x || echo -', "7\n-\n"
    ),
    "grep -q of Python": completes(
        "if python3 -c 'for n in range(10**6): print(n)' | grep -q 1; then echo yes; else echo no; fi", "yes\n"
    ),
    "grep -q in a here-document": completes(
        'cat <<END\nit\'s "$(cat $BIG | grep -q 1 && echo up || echo down)"\nEND', 'it\'s "up"\n'
    ),
    "grep -q after stray backticks": completes(
        "usage() { cat <<END\na`<b>`\nEND\n}\ncat $BIG | grep -q 1 && echo yes || echo no", "yes\n"
    ),
    "grep -m": completes("cat $BIG | grep -m 2 5", "5\n15\n"),
    "grep --max-count": completes("n=$(cat $BIG | grep --max-count=1 99)\necho $n", "99\n"),
    "grep -l": completes("cat $BIG | grep -l 1", "(standard input)\n"),
    "grep into /dev/null": completes("if cat $BIG | grep 1 >/dev/null; then echo yes; else echo no; fi", "yes\n"),
    "grep as a check": fails("echo start\ngrep -q ready $BIG\necho no", "grep -q ready", "line 2", stdout="start\n"),
    "grep without a match": fails("grep ERROR $BIG | wc -l\necho no", "grep ERROR", "line 1", "|| true", stdout="0\n"),
    "grep that may not match": completes("n=$(grep -c ERROR $BIG || true)\necho $n", "0\n"),
}

OTHER_READERS = {
    "sed 1q": completes("cat $BIG | sed 1q\necho end", "1\nend\n"),
    "sed up to a pattern": completes("cat $BIG | sed -n '/^3$/{p;q}'", "3\n"),
    "awk that exits": completes("n=$(cat $BIG | awk '$1 > 4 {print; exit}')\necho $n", "5\n"),
    "read of one line": completes("cat $BIG | { read -r first; echo $first; }\necho end", "1\nend\n"),
    "a loop that breaks": completes("cat $BIG | while read -r n; do echo $n; break; done\necho end", "1\nend\n"),
    "cmp of equal data": completes("cat $BIG | cmp - $BIG && echo same", "same\n"),
    "cmp of different data": completes("if sort -r $BIG | cmp -s - $BIG; then echo same; else echo no; fi", "no\n"),
    "dd of one block": completes("cat $BIG | dd bs=4 count=1 status=none", "1\n2\n"),
    "Python that reads one line": completes("cat $BIG | python3 -c 'print(input())'\necho end", "1\nend\n"),
    "Perl in if": completes("if cat $BIG | perl -ne 'exit if /7/'; then echo yes; else echo no; fi", "yes\n"),
    "Python into Perl": completes(
        "n=$(python3 -c 'for n in range(10**6): print(n)' | perl -ne 'print; last')\necho $n", "0\n"
    ),
    "od of two bytes": completes("cat $BIG | od -An -N2 -tx1", " 31 0a\n"),
    "options in a variable": completes("quiet=-q\ncat $BIG | grep $quiet 1 && echo yes || echo no", "yes\n"),
    "an awk program in a file": completes("echo '{print; exit}' >p.awk\ncat $BIG | awk -f p.awk", "1\n"),
    "a broken dump into Python": fails(
        "broken-dump | python3 -c 'import sys; sys.stdin.read()'\necho no", "broken-dump", "status 3 | 0"
    ),
    "a reader that fails early": fails("cat $BIG | perl -ne 'exit 5'\necho no", "perl", "5"),
    "tee before Perl": completes("cat $BIG | tee copy | perl -ne 'last'\nwc -l <copy", "200000\n"),
    "docker with -i": completes("cat $BIG | docker exec -i db head -1", "1\n"),
    "docker without -i": fails("cat $BIG | docker exec db wc -l >rows\necho no", "docker exec db", "left early"),
    "jobs into grep": completes("sleep 9 &\njobs | grep -q sleep\nkill %1\necho end", "end\n"),
    "yes to a question": completes("touch old\nyes | rm -i old\nls\necho end", "end\n"),
    "yes to an installer": completes("yes '' | sh -c 'read a; read b; echo installed'", "installed\n"),
    "yes to a failing installer": fails("yes | sh -c 'read a; exit 4'\necho no", "exit 4", "line 1"),
}

FAILURES = {
    "a missing dump": fails("no-such-dump | gzip >db.gz\necho uploaded", "no-such-dump", "line 1"),
    "a broken dump": fails("echo start\nbroken-dump | gzip >db.gz\necho no", "broken-dump", "line 2", stdout="start\n"),
    "a broken dump through tee": fails("broken-dump | tee log >/dev/null\necho no", "broken-dump", "line 1"),
    "a broken dump in a variable": fails("rows=$(broken-dump; echo more)\necho no", "broken-dump", "line 1"),
    "a failing cd": fails("touch keep\ncd /no/such/directory\necho removing", "cd /no/such/directory", "line 2"),
    "a failing cd with its own message": fails("cd absent || { echo 'no data' >&2; exit 1; }\necho no", "no data"),
    "a failure in a function": fails("save() {\n  cp absent copy\n  echo no\n}\nsave", "cp absent copy", "line 2"),
    "a failure in a loop": fails("for n in 1 2 3; do\n  test $n != 2\n  echo $n\ndone", "test", "line 2", stdout="1\n"),
    "a failure in a subshell": fails("(\n  ls absent\n  echo no\n)\necho no", "( ls absent", "line 4"),
    "a failure after head": fails("cat $BIG |\n  head -1\n\nmkdir /proc/x", "mkdir /proc/x", "line 4", stdout="1\n"),
    "a failure with hidden errors": fails("exec 2>/dev/null\nls absent\necho no", "exit status 2"),
    "an exit status": fails("echo a\nexit 77", "77", stdout="a\n"),
    "an early exit": completes("[ -e work ] || { echo idle; exit 0; }\necho no", "idle\n"),
    "a tolerated failure": completes("rm absent || true\nmkdir -p a/b\necho end", "end\n"),
    "a status that is kept": completes("status=0\nbroken-dump >/dev/null || status=$?\necho $status", "3\n"),
    "set +e": completes("set +e\nbroken-dump >/dev/null\necho $?", "3\n"),
    "PIPESTATUS": completes("set +e\nbroken-dump | cat >/dev/null\necho ${PIPESTATUS[@]}", "3 0\n"),
    "its own strict mode": completes('set -euo pipefail\ncat $BIG | head -1\necho "${1:-none}"', "1\nnone\n"),
    "a false condition": completes("[ -e absent ] && echo no\necho end", "end\n"),
    "diff as a check": fails("echo a >a\necho b >b\ndiff a b >/dev/null\necho no", "diff a b", "line 3"),
    "diff in if": completes("echo a >a\necho b >b\nif ! diff -q a b >/dev/null; then echo changed; fi", "changed\n"),
    "a syntax error": fails("if true; then\n  echo no\n", "syntax error"),
}

SYNTAX = {
    "source": completes("echo 'NAME=db; greet() { echo hi $NAME; }' >env.sh\nsource env.sh\ngreet", "hi db\n"),
    "an environment file": completes("echo A=1 >.env\nset -a\n. ./.env\nset +a\nprintenv A", "1\n"),
    "source of a missing file": fails("source venv/bin/activate\necho no", "venv/bin/activate", "line 1"),
    "a here-document": completes("n=2\ncat <<END\n$n | head -1\nit's $(echo ok)\nEND", "2 | head -1\nit's ok\n"),
    "a quoted here-document": completes("cat >s <<'END'\nyes | head -$n (\nEND\ncat s", "yes | head -$n (\n"),
    "an indented here-document": completes("if true; then\n\tcat <<-END | tr a b\n\ta\n\tEND\nfi", "b\n"),
    "Python in a here-document": completes("python3 - <<'END'\nhead = 2\nprint(1 | head)\nEND", "3\n"),
    "a here-string": completes("IFS=, read -r a b <<<'x,y'\necho $b$a", "yx\n"),
    "reading lines": completes("seq 2 >f\nwhile read -r n; do echo n$n; done <f\necho end", "n1\nn2\nend\n"),
    "a retry loop": completes("for n in 1 2 3; do\n  test $n = 2 && break\n  echo retry\ndone\necho $n", "retry\n2\n"),
    "a counting loop": completes("for ((i = 0; i < 2; i++)); do echo $i; done", "0\n1\n"),
    "((i++))": completes("i=0\nfor f in a b; do\n  ((i++))\ndone\necho $i", "2\n"),
    "((sum += 0))": completes("sum=0\nfor n in 0 5; do ((sum += n)); done\necho $sum", "5\n"),
    "let i++": completes("i=0\nlet i++\necho $i", "1\n"),
    "arithmetic as a condition": completes("i=0\nif ((i++)); then echo no; fi\necho $((i | 2)) $((i << 2))", "3 4\n"),
    "arithmetic as a check": fails("rows=0\n((rows > 0))\necho no", "`((rows > 0))` failed with status 1", "line 2"),
    "case": completes("for w in head x; do case $w in tail|head) echo a;; (*) echo b;; esac; done", "a\nb\n"),
    "case in a substitution": completes("k=$(case a in a|b) cat $BIG | head -1;; esac)\necho $k", "1\n"),
    "[[ ]]": completes("v=head\nif [[ $v == h* && $v =~ ^(tail|head)$ ]]; then echo yes; fi", "yes\n"),
    "braces": completes("echo {1..3} f.{a,b}", "1 2 3 f.a f.b\n"),
    "&>": completes("ls absent &>log || true\nwc -l <log", "1\n"),
    "arrays": completes('a=(x "y z")\ndeclare -A m=([k]=v)\necho ${#a[@]} "${a[1]}" ${m[k]}', "2 y z v\n"),
    "parameter expansion": completes(
        'f=a/b.tar.gz\necho ${f##*/} ${f%%.*} "${f//./|}" $NOT_SET', "b.tar.gz a/b a/b|tar|gz\n"
    ),
    "the keyword function": completes("function up {\n  local w=$1\n  echo ${w^^}\n}\nup a | cat", "A\n"),
    "extended patterns": completes("shopt -s extglob\ntouch a.x b.y c.z\nls *.@(x|y) | head -5", "a.x\nb.y\n"),
    "echo with escapes": completes('echo "a\\nb\\tc"', "a\nb\tc\n"),
    "echo -e and -n": completes("echo -e 'a\\nb'\necho -n c", "a\nb\nc"),
    "printf": completes("printf '%s\\n' 'a\\nb' $'it\\'s' | cat", "a\\nb\nit's\n"),
    "tee": completes("echo a | tee one two | tr a b\ncat one two", "b\na\na\n"),
    "everything through tee": completes("exec > >(tee log) 2>&1\necho a\necho b >&2", "a\nb\n"),
    "process substitution": completes("diff <(seq 3) <(cat $BIG | head -3) && echo same", "same\n"),
    "mapfile": completes("mapfile -t rows < <(seq 3)\necho ${rows[2]}", "3\n"),
    "find and xargs": completes("touch a.log b.log\nfind . -name '*.log' -print0 | xargs -0 rm\nls | wc -l", "0\n"),
    "text that is not ASCII": completes("echo 'größe 日本' | head -1 # café", "größe 日本\n"),
    "exec": completes("export A=1\nexec printenv A", "1\n"),
    "a cleaning trap": completes("d=$(mktemp -d -p .)\ntrap 'rm -r $d; echo clean' EXIT\necho work", "work\nclean\n"),
    "a trap after a failure": fails(
        "trap 'echo clean' EXIT\nls absent\necho no", "ls absent", "line 2", stdout="clean\n"
    ),
    "its own ERR trap": fails("trap 'echo failed at $LINENO' ERR\nfalse\necho no", stdout="failed at 2\n"),
    "CRLF": completes("if true; then\r\n  cat $BIG | head -1\r\nfi\r\n", "1\n"),
}


def sourcing(library, text):
    """A script that writes lib.sh on its first line, so that the node does not see the library's code."""
    return f"base64 -d <<<{base64.b64encode(library.encode()).decode()} >lib.sh\n{text}"


HAS = 'has() { cat $BIG | grep -qx "$1"; }\n'
LOADED = {
    "grep -q in a sourced function": completes(
        sourcing(HAS, ". lib.sh; if has 1; then echo found; else echo missing; fi\nhas x || echo -"), "found\n-\n"
    ),
    "grep -q in a sourced file": completes(
        sourcing("if cat $BIG | grep -q 1; then echo yes; else echo no; fi\n", "source ./lib.sh"), "yes\n"
    ),
    "head in a sourced file": completes(sourcing("cat $BIG | head -1\n", ". ./lib.sh\necho end"), "1\nend\n"),
    "a broken dump in a sourced function": fails(
        sourcing(HAS + "backup() { broken-dump | gzip >db.gz; }\n", ". ./lib.sh\nbackup\necho no"),
        "line 2 of ./lib.sh: `backup() { broken-dump | gzip",
        "status 3 | 0",
    ),
    "a failure in a plain sourced file": fails(sourcing("\nls absent\n", ". ./lib.sh\necho no"), "line 2 of ./lib.sh"),
    "a file that sources its neighbour": completes(
        sourcing(
            HAS + 'here() { echo "${BASH_SOURCE[0]}"; }\n',
            'mkdir d; mv lib.sh d; printf %s \'. "$(dirname "$BASH_SOURCE")/lib.sh"\' >d/all.sh\n'
            ". d/all.sh\nhas 1 && here",
        ),
        "d/lib.sh\n",
    ),
    "a file that tests whether it is sourced": completes(
        sourcing(HAS + '[[ ${BASH_SOURCE[0]} != "$0" ]] || echo main\n', ". ./lib.sh\necho end"), "end\n"
    ),
    "a sourced file on the PATH": completes(
        sourcing(HAS, "mkdir d; mv lib.sh d; PATH=$PWD/d:$PATH\n. lib.sh\nhas 1 && echo yes"), "yes\n"
    ),
    "declare, arguments and return": completes(
        sourcing(
            HAS + 'declare -A m=([k]="$2")\nreturn 0\necho no\n',
            'set -- own\n. ./lib.sh a "b c" >/dev/null\necho "${m[k]}" $1',
        ),
        "b c own\n",
    ),
    "the status of source": completes(sourcing(HAS + "return 4\n", ". ./lib.sh || echo $?"), "4\n"),
    "source keeps $!": completes(sourcing(HAS, "sleep 0 &\np=$!\n. ./lib.sh\ntest $p = $!\nwait")),
    "source of a command's output": completes(sourcing(HAS, "source <(cat lib.sh)\nhas 1 && echo yes"), "yes\n"),
    "source of plain output": completes("source <(echo A=1)\n. /dev/stdin <<<B=2\necho $A$B", "12\n"),
    "a counter in a sourced file": completes(sourcing("i=0\n((i++))\n", ". ./lib.sh\necho $i"), "1\n"),
    "a sourced file with CRLF": completes(sourcing("A=1\r\nB=2\r\n", ". ./lib.sh\necho $A$B"), "12\n"),
    "a sourced file with a syntax error": fails(sourcing("a | | b\n", ". ./lib.sh\necho no"), "lib.sh", "syntax error"),
    "source under set -au": completes(
        sourcing(HAS + "A=1\n", "set -au\n. ./lib.sh\nenv | grep -c '^A=\\|^hero_'"), "1\n"
    ),
    "source in an exported function": completes(
        sourcing("A=1\n", "f() { . ./lib.sh; echo $A; }\nexport -f f\nbash -c f"), "1\n"
    ),
    "a virtual environment": completes(
        "python3 -m venv --without-pip v\nsource v/bin/activate\ncommand -v python | grep -q /v/bin\ndeactivate"
    ),
    "grep -q in eval": completes("c='cat $BIG | grep -q 1'\nif eval \"$c\"; then echo yes; else echo no; fi", "yes\n"),
    "a function from eval": completes(sourcing(HAS, 'eval "$(cat lib.sh)"\nhas 1 && echo yes'), "yes\n"),
    "a broken dump in eval": fails("eval 'broken-dump | gzip >db.gz'\necho no", "line 1", "status 3 | 0"),
    "eval in its scope": completes(
        "f() { eval 'local a=1'; for n in 1 2; do eval break; done; eval set -- \"'x y'\"; echo $a$n$1; }\nf", "11x y\n"
    ),
    "eval of an array": completes("eval a=(x y)\necho ${a[1]}", "y\n"),
    "eval of getopt": completes('o=$(getopt -o a: -- -a \'x y\')\neval set -- "$o"\necho "$2"', "x y\n"),
    "eval sees the last status": completes("(exit 3) || eval 'echo $?'", "3\n"),
    "source with --": completes(sourcing(HAS, "source -- ./lib.sh\nhas 1 && echo yes"), "yes\n"),
    "trap with --": completes("trap -- 'cat $BIG | grep -q 1 && echo yes || echo no' EXIT", "yes\n"),
    "a trap that is removed with --": completes("trap -- 'echo no' EXIT\ntrap -- - EXIT\necho end", "end\n"),
    "builtin source": completes(sourcing(HAS, "builtin source ./lib.sh\nhas 1 && echo yes"), "yes\n"),
    "a reload during source": completes(
        sourcing(HAS, "trap 'eval : \\| :' HUP\n. <(cat lib.sh; sleep 0.1; kill -HUP $$)\nhas 1 && echo yes"), "yes\n"
    ),
    "grep -q in a trap": completes("trap 'if cat $BIG | grep -q 1; then echo yes; else echo no; fi' EXIT", "yes\n"),
    "a trap that reads the status": fails("trap 'echo $?' EXIT INT TERM\nexit 7", stdout="7\n"),
    "a failure in a trap": fails("trap 'rm absent' EXIT\necho work", "in a trap failed", "|| true", stdout="work\n"),
    "a trap that is removed": completes("trap 'echo no' EXIT\ntrap - EXIT\necho end", "end\n"),
}

# Sends a signal to the script and its `sleep` as a stop does, once that has begun.
SIGNAL = "(until p=$(pgrep -xP $$ sleep); do sleep 0.02; done; kill -{} $$ $p) &\n"
SIGNALS = {
    "a loop that ends on a signal": completes(
        "trap 'stop=1' TERM\n" + SIGNAL.format("TERM") + 'until [ "$stop" ]; do sleep 60; done\necho clean', "clean\n"
    ),
    "a reload during wait": completes(
        "trap 'echo reload' HUP\nsleep 60 &\np=$!\n" + SIGNAL.format("HUP") + "wait $p\necho $?", "reload\n129\n"
    ),
    "a failure after a signal": fails(
        "trap : TERM\n" + SIGNAL.format("TERM") + "sleep 60\n(ls absent; echo no)\necho no", "ls absent", "line 4"
    ),
    "work that a signal interrupts": fails(
        "trap : TERM\ndump() { sh -c 'kill -TERM $PPID $$'; }\ndump\necho uploaded", "status 143"
    ),
    "a part that something else kills": fails("trap : TERM\nsh -c 'kill $$' &\nwait $!\necho no", "wait", "143"),
}

SSH = {
    "ssh": completes("ssh -o BatchMode=yes web 'echo up'\necho end", "up\nend\n"),
    "ssh with a remote pipe": completes('ssh web "cat $BIG | head -1"', "1\n"),
    "ssh into head": completes("ssh web cat $BIG | head -1", "1\n"),
    "ssh with a here-document": completes("ssh web sh <<'END'\nseq 3 | head -1\nEND\necho end", "1\nend\n"),
    "ssh does not read the script": completes("ssh web cat\necho end", "end\n"),
    "ssh to each host": completes("for host in a b; do ssh -n $host echo $host; done", "a\nb\n"),
    "tar through ssh": completes("mkdir to\necho a >f\ntar c f | ssh web 'tar x -C to'\ncat to/f", "a\n"),
    "a dump into ssh -n": fails("cat $BIG | ssh -n web 'cat >copy'\necho no", "ssh -n", "left early"),
    "ssh to a host that is down": fails("ssh down pg_dump | gzip >db.gz\necho no", "ssh down", "line 1"),
}

INTERPRETERS = {
    "#!/bin/sh": completes("#!/bin/sh\nfalse | cat\nfalse\necho end", "end\n"),
    "#!/bin/sh -e": fails("#!/bin/sh -e\nfalse\necho no"),
    "#!/bin/bash": completes("#!/bin/bash\ngrep x $BIG\necho 'a\\nb' {1..2}", "a\\nb 1 2\n"),
    "#!/usr/bin/env bash": fails("#!/usr/bin/env bash\nset -euo pipefail\nbroken-dump | gzip >db.gz\necho no"),
    "#!/usr/bin/env -S": fails("#!/usr/bin/env -S bash -eu\necho $NOT_SET\necho no", "NOT_SET"),
    "#! with a space": completes("#! /bin/sh\necho a", "a\n"),
    "Python": completes("#!/usr/bin/env python3\nhead = 2\nprint(1 | head)", "3\n"),
    "Python with CRLF": completes("#!/usr/bin/env python3\r\nprint('a')\r\n", "a\n"),
    "Perl": completes('#!/usr/bin/perl -w\nprint "a\\n";', "a\n"),
    "awk": completes('#!/usr/bin/awk -f\nBEGIN { print "a" }', "a\n"),
    "a missing interpreter": fails("#!/usr/bin/no-such-language\nprint 1", "no-such-language"),
}

BACKGROUND = {
    "a server that is killed": completes("server &\npid=$!\nserver-tests\nkill $pid", "passed\n"),
    "a server that is killed by number": completes("server &\nserver-tests\nkill %1", "passed\n"),
    "a server that is awaited": completes("server &\nserver-tests\nkill $!\nwait\necho end", "passed\nend\n"),
    "a server that is awaited by id": completes("server &\np=$!\nserver-tests\nkill $p\nwait $p", "passed\n"),
    "a server that a trap awaits": completes("server &\np=$!\ntrap 'kill $p; wait $p' EXIT\nserver-tests", "passed\n"),
    "a server that fails as it stops": fails(
        "sh -c 'trap \"exit 3\" TERM; touch up; while :; do sleep 0.02; done' &\n"
        "until [ -e up ]; do sleep 0.02; done\nkill $!\nwait $!",
        "line 4: `wait $!` failed with status 3",
    ),
    "a server that is awaited after &&": completes("server &\nserver-tests\nkill $! && wait $!", "passed\n"),
    "a server behind a filter": completes("server 2>&1 | perl -pe 1 &\nserver-tests\nkill %1\nwait", "passed\n"),
    "a server and a trap": completes("server &\ntrap 'kill $(jobs -p)' EXIT\nserver-tests", "passed\n"),
    "a server and failing tests": fails(
        'server &\ntrap "kill $!" EXIT\nserver-tests --fail\necho no', "server-tests", "line 3", stdout="failed\n"
    ),
    "a server left by failing tests": fails(
        "server &\nserver-tests --fail\nkill $!", "server-tests", "line 2", stdout="failed\n"
    ),
    "a server that is left": fails("server &\nserver-tests", "wait_for", stdout="passed\n"),
    "parts without wait": completes("for n in 1 2 3; do (sleep 1; echo part) & done", "part\n" * 3),
    "a long part without wait": fails("(sleep 600; echo part) &\necho started", "sleep", "wait", stdout="started\n"),
    "parts with wait": completes("for n in 1 2; do (echo $n >$n.out) & done\nwait\ncat *.out", "1\n2\n"),
    "a failing part that is awaited": fails("broken-dump >/dev/null &\nwait $!\necho no", "wait", "line 2"),
    "a pipeline in the background": completes("cat $BIG | head -1 >first &\nwait $!\ncat first", "1\n"),
}

SCRIPTS = HEAD | GREP | OTHER_READERS | FAILURES | SYNTAX | LOADED | SIGNALS | SSH | INTERPRETERS | BACKGROUND
