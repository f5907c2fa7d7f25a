# The commands of the README are `make run`, `make check`, `make test` and `make test-long`; `make help` lists the rest.
BUILD ?= .build
NODES ?= 1
PACKAGES = libuv1-dev node-llhttp libsimdjson-dev libjansson-dev libssl-dev libsqlite3-dev libpq-dev libseccomp-dev libwslay-dev libcctz-dev tzdata libcurl4-openssl-dev musl-dev pkg-config
PYTHON_SOURCES = Benchmarks/herobench Tests/attack_checks.py
BLACK = /usr/bin/black --quiet --line-length 120

.PHONY: help run cluster check test test-long build release simulator deps lint format bench bench-cluster bench-store bench-all python install clean

help:  ## this list
	@grep -E '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed 's/:.*## /\t/' | expand -t 12

run: deps release  ## install, build, start a node, register a runner, run real jobs
	@$(if $(filter 1,$(NODES)),scripts/run $(BUILD)/release/hero-supervisor,scripts/cluster $(BUILD)/release/hero-supervisor $(NODES))

cluster: NODES = 3
cluster: deps release  ## the same with three nodes: one is killed and comes back (also NODES=5 …; STORE=postgres: with a shared store)
	@scripts/cluster $(BUILD)/release/hero-supervisor $(NODES)

check: deps  ## install, lint, build, and pass the unit tests (about a minute after a small change)
	@scripts/check

test: deps  ## the same, and pass every test (about a quarter of an hour)
	@scripts/test

test-long: deps  ## what takes hours, again and again, with and without load; can be stopped and goes on (ONLY=name: one of it)
	@scripts/test-long $(ONLY)

deps:  ## install the Debian packages that the build needs, if any is missing
	@scripts/deps $(PACKAGES)

build: deps  ## debug build
	swift build

# A section for each function lets the linker drop the unused ones, also of dependencies. The other two options spare each
# start the runtime's search for types and conformances by name.
FRONTEND = -function-sections -prespecialize-generic-metadata -disable-concrete-type-metadata-mangled-name-accessors
RELEASE = -c release --static-swift-stdlib --disable-local-rpath --no-color-diagnostics $(FRONTEND:%=-Xswiftc -Xfrontend -Xswiftc %)

release: deps  ## optimised build
	swift build $(RELEASE) --product hero-launcher
	swift build $(RELEASE) --product hero-supervisor

simulator: deps  ## optimised build of the gossip simulator
	swift build $(RELEASE) --product gossip-simulator

lint:  ## the checks that .ci/run fails on
	swift format lint --strict --parallel --recursive --configuration .swift-format Package.swift Sources Tests Benchmarks Fuzz
	@scripts/deps black pyflakes3
	$(BLACK) --check $(PYTHON_SOURCES) || { $(BLACK) --diff $(PYTHON_SOURCES); exit 1; }
	pyflakes3 $(PYTHON_SOURCES)

format:  ## rewrite the sources in the repository's format
	swift format format --in-place --recursive --configuration .swift-format Package.swift Sources Tests Benchmarks Fuzz
	@scripts/deps black
	$(BLACK) $(PYTHON_SOURCES)

bench: deps  ## processor time a call, and ratios against the ceilings of this machine (about 12 minutes; AGAINST=BINARY: beside an earlier build)
	@Benchmarks/run $(if $(AGAINST),--against $(AGAINST))

bench-cluster: deps  ## clusters beside clusters of serf: forwarding, idle, many runners, detection (about 11 minutes; also AGAINST=)
	@Benchmarks/cluster $(if $(AGAINST),--against $(AGAINST))

bench-store: deps  ## the stores beside pgbench, Celery, procrastinate and beanstalkd, and with a million jobs (about 25 minutes; also AGAINST=)
	@Benchmarks/store $(if $(AGAINST),--against $(AGAINST))

bench-all: deps  ## every benchmark, recorded in docs/benchmarks.md (about 45 minutes; BINARY=path: measure that build and compile no Swift)
	@failed=; \
	Benchmarks/run --record calls lag profile || failed="$$failed run"; \
	Benchmarks/cluster --record || failed="$$failed cluster"; \
	Benchmarks/store --record || failed="$$failed store"; \
	[ -z "$$failed" ] || { echo "benchmarks that failed:$$failed" >&2; exit 1; }

python:  ## build the wheel of the Python client (clients/python/README.md) into .build/python
	@scripts/deps python3 python3-setuptools python3-wheel
	@rm -rf $(BUILD)/python
	@mkdir -p $(BUILD)/python
	@cp -r clients/python $(BUILD)/python/source
	@cd $(BUILD)/python/source && /usr/bin/python3 -c 'from setuptools import build_meta; build_meta.build_wheel("..")' \
		>../log 2>&1 \
		|| { cat ../log; exit 1; }
	@rm -r $(BUILD)/python/source
	@ls $(BUILD)/python/*.whl

install: release  ## install the programs, their manual pages and the systemd unit below $(DESTDIR)
	install -D -m 755 $(BUILD)/release/hero-supervisor $(DESTDIR)/usr/local/bin/hero-supervisor
	install -D -m 755 $(BUILD)/release/hero-launcher $(DESTDIR)/usr/local/bin/hero-launcher
	install -d $(DESTDIR)/usr/local/share/man/man1
	$(BUILD)/release/hero-supervisor manual $(DESTDIR)/usr/local/share/man/man1
	install -D -m 644 deploy/hero-supervisor.service $(DESTDIR)/etc/systemd/system/hero-supervisor.service
	install -D -m 644 cluster.example.json $(DESTDIR)/etc/hero-supervisor/cluster.example.json

clean:  ## remove what was built
	rm -rf $(BUILD)
