# The commands of the README are `make run`, `make test` and `make test-integration`; `make help` lists the rest.
BUILD ?= .build
NODES ?= 1
# BINARIES=directory packages or installs binaries that are already built.
PROGRAMS = $(or $(BINARIES),$(BUILD)/release)
LLHTTP = 'libllhttp-dev|node-llhttp'
PACKAGES = libuv1-dev $(LLHTTP) libsimdjson-dev libjansson-dev libssl-dev libsqlite3-dev libpq-dev libseccomp-dev libwslay-dev libyaml-dev libpcre2-dev libcctz-dev libutf8proc-dev tzdata libcurl4-openssl-dev musl-dev pkg-config
LINT_PACKAGES = python3 python3-venv python3-jsonschema black pyflakes3 shellcheck
TEST_PACKAGES = $(PACKAGES) $(LINT_PACKAGES) openssl ca-certificates
PYTHON_SOURCES = Benchmarks/herobench Tests/Python/attack_checks.py
BLACK = /usr/bin/black --quiet --line-length 120

.PHONY: help run cluster check test test-integration test-deps test-long test-upgrade reference quick build release simulator deps lint format bench bench-cluster bench-store bench-all python dist test-dist install clean

help:  ## List the targets
	@grep -E '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed 's/:.*## /\t/' | expand -t 15

run: quick  ## Build, start a node and run sample jobs
	@$(if $(filter 1,$(NODES)),scripts/run $(BUILD)/debug/hero-supervisor,scripts/cluster $(BUILD)/debug/hero-supervisor $(NODES))

cluster: NODES = 3
cluster: quick  ## Start three nodes and demonstrate scaling and failover (options: NODES=5, STORE=postgres)
	@scripts/cluster $(BUILD)/debug/hero-supervisor $(NODES)

check: test-deps  ## Lint, build and run the unit tests
	@scripts/test --lint unit

test: test-deps  ## Lint, build, and run the unit, simulation, API and core cluster tests (ONLY=part selects parts)
	@scripts/test --lint $(ONLY)

test-integration: test-deps  ## Run the other tests of CI; installs up to 1.7 GB of packages (ONLY=part selects parts)
	@scripts/test --tier=integration $(ONLY)

test-deps:
	@scripts/deps $(TEST_PACKAGES)

test-long: test-deps  ## Run hours of chaos tests and fuzzing with new seeds; resumable (ONLY=name selects jobs)
	@scripts/test-long $(ONLY)

test-upgrade: build  ## Test an upgrade, its rollback and the refusals (needs git history; ONLY=part selects parts)
	@HERO_BINARY=$(abspath $(BUILD))/debug/hero-supervisor scripts/test-upgrade $(ONLY)

reference: deps  ## Regenerate the API and CLI references, and the tables of methods
	@scripts/reference --api
	@scripts/compile
	@scripts/reference

deps:  ## Install missing build dependencies with apt
	@scripts/deps $(PACKAGES)

quick: deps
	@scripts/compile --product hero-launcher
	@scripts/compile --product hero-supervisor
	@echo 'This build is not optimised. For production and benchmarks, use "make dist" or "make release".'

build: deps  ## Build the debug binaries
	@scripts/compile

# A section for each function lets the linker drop the unused ones, also of dependencies. The other two options spare each
# start the runtime's search for types and conformances by name.
FRONTEND = -function-sections -prespecialize-generic-metadata -disable-concrete-type-metadata-mangled-name-accessors
# The integrated driver lets a module wait only for the interfaces of its dependencies, and not for their machine code.
# SwiftPM has deprecated it, so it is used only where it exists. `make dist DRIVER=` builds without it.
DRIVER = $(filter --use-integrated-swift-driver,$(shell swift build --help-hidden))
RELEASE = -c release --static-swift-stdlib --disable-local-rpath --no-color-diagnostics $(DRIVER) \
	$(if $(SYMBOLS),,-debug-info-format none) $(FRONTEND:%=-Xswiftc -Xfrontend -Xswiftc %)
# With huge pages, the compiler takes a tenth less time.
SWIFT_BUILD = GLIBC_TUNABLES=glibc.malloc.hugetlb=1 swift build

release: deps  ## Build the optimised binaries (SYMBOLS=1 adds debug information)
	$(SWIFT_BUILD) $(RELEASE) --product hero-launcher
	$(SWIFT_BUILD) $(RELEASE) --product hero-supervisor

simulator: deps  ## Build the gossip simulator
	$(SWIFT_BUILD) $(RELEASE) --product gossip-simulator

lint:  ## Check formatting and run the linters
	swift format lint --strict --parallel --recursive --configuration .swift-format Package.swift Sources Tests Benchmarks Fuzz examples
	@scripts/deps $(LINT_PACKAGES)
	$(BLACK) --check $(PYTHON_SOURCES) || { $(BLACK) --diff $(PYTHON_SOURCES); exit 1; }
	pyflakes3 $(PYTHON_SOURCES)
	scripts/lint
	/usr/bin/python3 Tests/Python/openrpc_check.py
	scripts/test-names

format:  ## Format the sources
	swift format format --in-place --recursive --configuration .swift-format Package.swift Sources Tests Benchmarks Fuzz examples
	@scripts/deps black
	$(BLACK) $(PYTHON_SOURCES)

BENCH = $(if $(AGAINST),--against $(AGAINST)) $(if $(ROUNDS),--rounds $(ROUNDS))

bench: deps  ## Benchmark one node (about 12 minutes; AGAINST=binary compares two builds)
	@Benchmarks/run $(BENCH)

bench-cluster: deps  ## Benchmark forwarding, idle cost and failover (about 20 minutes)
	@Benchmarks/cluster $(BENCH)

bench-store: deps  ## Benchmark the stores and other job queues (about 25 minutes)
	@Benchmarks/store $(BENCH)

# The scripts differ in their environment, for which SwiftPM would rebuild the node each time.
bench-all: deps $(if $(BINARY),,release simulator)  ## Run all benchmarks and save results in .build/benchmarks (about 90 minutes)
	@failed=; export BINARY="$(or $(BINARY),$(BUILD)/release/hero-supervisor)"; \
	Benchmarks/run --record $(BENCH) calls scripts crash lag profile || failed="$$failed run"; \
	Benchmarks/cluster --record $(BENCH) || failed="$$failed cluster"; \
	Benchmarks/store --record $(BENCH) || failed="$$failed store"; \
	for name in services alerts records database-outage database-distance scale; do Benchmarks/$$name || failed="$$failed $$name"; done; \
	[ -z "$$failed" ] || { echo "failed benchmarks:$$failed" >&2; exit 1; }

python:  ## Build the Python client's wheel in .build/python
	@scripts/deps python3 python3-setuptools python3-wheel
	@rm -rf $(BUILD)/python
	@mkdir -p $(BUILD)/python
	@cp -r clients/python $(BUILD)/python/source
	@cd $(BUILD)/python/source && /usr/bin/python3 -c 'from setuptools import build_meta; build_meta.build_wheel("..")' \
		>../log 2>&1 \
		|| { cat ../log; exit 1; }
	@rm -r $(BUILD)/python/source
	@ls $(BUILD)/python/*.whl

dist: deps $(if $(BINARIES),,release) python  ## Build the Debian package, tarball and wheel in .build/dist
	@scripts/dist $(PROGRAMS) $(BUILD)/python/*.whl $(BUILD)/dist

test-dist: dist  ## Test the packages and deploy/ with real parts (needs root; ONLY=part selects parts)
	@Tests/Python/Dist/check $(ONLY)

install: $(if $(BINARIES),,release)  ## Install the binaries, man pages and systemd units under DESTDIR
	install -D -m 755 $(PROGRAMS)/hero-supervisor $(DESTDIR)/usr/local/bin/hero-supervisor
	install -D -m 755 $(PROGRAMS)/hero-launcher $(DESTDIR)/usr/local/bin/hero-launcher
	install -D -m 755 deploy/hero-container $(DESTDIR)/usr/local/bin/hero-container
	install -D -m 644 -t $(DESTDIR)/usr/local/share/man/man1 deploy/hero-container.1
	$(PROGRAMS)/hero-supervisor manual $(DESTDIR)/usr/local/share/man/man1
	install -D -m 644 -t $(DESTDIR)/etc/systemd/system deploy/*.service
	install -D -m 644 deploy/hero-supervisor.sysusers $(DESTDIR)/usr/local/lib/sysusers.d/hero-supervisor.conf
	install -D -m 644 -t $(DESTDIR)/usr/local/share/hero-supervisor/drop-ins deploy/drop-ins/*
	install -D -m 644 deploy/debian/needrestart.conf $(DESTDIR)/usr/local/share/hero-supervisor/needrestart.conf
	$(if $(DESTDIR),,deploy/create-user)
	install -D -m 644 cluster.example.json $(DESTDIR)/etc/hero-supervisor/cluster.example.json

clean:  ## Remove build products and test results
	rm -rf $(BUILD)
