# What the three commands do before they measure; they include this file.
# Builds a node, unless BINARY names one that is built already, and C programs into .build/ceilings, as `build` is told.
case " $* " in *" --help "* | *" -h "*) BINARY=unused ;; esac
export BINARY_IS_GIVEN=${BINARY:+yes}
if [ -z "${BINARY:-}" ]; then
  make --no-print-directory release
  BINARY=.build/release/hero-supervisor
fi
BINARY=$(realpath "$BINARY")
mkdir -p .build/ceilings
export PYTHONPATH=Benchmarks PYTHONDONTWRITEBYTECODE=1

build() {  # NAME [WORDS FOR THE COMPILER…]
  name=$1
  shift
  cc -O2 "Benchmarks/ceilings/$name.c" -o ".build/ceilings/$name" "$@"
}
