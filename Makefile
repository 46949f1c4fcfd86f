# emqttd: everything is run from here. `make` alone lists the targets. Needs npm and make; Bun and Deno are pinned npm packages.

BIN := node_modules/.bin
BUN := $(BIN)/bun
DENO := $(BIN)/deno
VITEST_OPTIONS := run --config test/vitest.config.ts --root . --reporter=default --reporter=./test/runner/tally.ts
# Brokers that tests start as processes would all want the default port of the HTTP API.
TEST_ENVIRONMENT := EMQTTD_HTTP__ENABLED=false
# Bun compiles, collects garbage and returns memory in the background, as if a core were free. Tests leave none free.
BUSY_BUN := BUN_JSC_useFTLJIT=0 BUN_JSC_useWarmUpMarkedBlocks=0 BUN_GC_TIMER_INTERVAL=30000 \
  MIMALLOC_PURGE_DELAY=5000 MIMALLOC_PURGE_HOLES_MIN_INTERVAL=5000
TEST_ON_BUN := $(TEST_ENVIRONMENT) $(BUSY_BUN) $(BUN) --bun node_modules/vitest/vitest.mjs $(VITEST_OPTIONS)
TEST_ON_DENO := $(TEST_ENVIRONMENT) $(DENO) run -A npm:vitest $(VITEST_OPTIONS)
NPM_CI := npm ci --prefer-offline --no-audit --no-fund --script-shell=$(SHELL)
READY := node_modules/.package-lock.json
CACHE := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/emqttd
# Deno would ask its maker's server for a newer version.
export DENO_NO_UPDATE_CHECK := 1
CHECK_PROCESSOR := $(SHELL) packaging/check-processor

# Without this option (or a plugin in tsconfig.json) effect-tsgo checks no file at all and says that all is well.
EFFECT_RULES := {"name":"@effect/language-service"}

# Extra arguments: `make run ARGS="--port 1884"`, `make test ARGS=test/mqtt`.
ARGS ?=
SUITE ?=
WHAT ?= brokers
TEST_NODE ?= node

CHECKS := check-types check-core check-lint check-effect check-format check-architecture check-conformance

.DEFAULT_GOAL := help
.PHONY: help alert-examples help-all release-check test-seeds test-release test-repetitions test-platforms test-libraries test-upgrade test-installation test-kafka test-valkey conformance record-times run run-deno test test-long test-deno test-deno-all test-node test-crash test-cluster test-failover simulate test-overload site build install uninstall first-release bytecode-order test-binary test-helm smoke smoke-x64 smoke-arm64 smoke-musl smoke-windows home-assistant-app dist/smoke.js release packages check $(CHECKS) bench profile interop settings fmt clean

# A description follows `##` if `make help` shows the target, and `#-` if only `make help-all` does.
describe = awk -F ':.*$(1) ' '/^[a-z0-9-]+:.*$(1) / { printf "  %-14s %s\n", $$1, $$2 }' $(firstword $(MAKEFILE_LIST))

help:
	@echo 'usage: make TARGET'
	@echo
	@$(call describe,##)

run: site ## start the broker on Bun; ARGS="--port 1884" is passed on
	@exec $(BUN) src/main.ts $(ARGS)

run-deno: site #- start the broker on Deno
	@exec $(DENO) run -A src/main.ts $(ARGS)

# Without ARGS, tests start dist/emqttd, because it starts in half the time of the source.
test: $(if $(ARGS),$(READY),dist/emqttd) ## run the short tests on Bun; ARGS=test/broker/router runs any files, also long ones
	@$(if $(ARGS),,TEST_PART=short EMQTTD_BINARY=dist/emqttd) $(TEST_ON_BUN) $(ARGS)

test-long: dist/emqttd ## run the other tests on Bun: browsers, packages, commands, databases, real clusters, kills
	@TEST_PART=long EMQTTD_BINARY=dist/emqttd $(TEST_ON_BUN) $(ARGS)

test-deno: $(READY) ## run the tests on Deno that depend on the runtime; ARGS=test/broker/router runs any files
	@$(if $(ARGS),,TEST_PART=$${TEST_PART:-deno}) $(TEST_ON_DENO) $(ARGS)

release-check: ## run the slow checks that a release needs beside CI: packages, Helm, other platforms, upgrades, failovers
	@.ci/run --release

test-seeds: ## repeat the random tests with more seeds, rounds and years; run it once for each release
	@.ci/run --seeds

# Builds a release once, unless the variable names an executable.
find_release = export $(1)=$${$(1):-$$($(BUN) -p 'require("./scripts/bench/lastRelease.ts").$(2)()' | tail -n 1)} && test -x "$$$(1)"

test-release: dist/emqttd #- run the test files of the release check on Bun
	@TEST_PART=release RELEASE_CHECK=1 HELM_PODS=1 EMQTTD_BINARY=dist/emqttd $(TEST_ON_BUN) $(ARGS)

test-repetitions: dist/emqttd #- run the test files of `make test-seeds`; ARGS=simulator
	@TEST_PART=seeds RELEASE_CHECK=1 MANY_SEEDS=1 EMQTTD_BINARY=dist/emqttd $(TEST_ON_BUN) $(ARGS)

test-platforms: dist/emqttd #- run the packages under systemd, the image under Podman, and the Compose file; needs root
	@TEST_PART=platforms EMQTTD_BINARY=dist/emqttd $(TEST_ON_BUN) --maxWorkers=1 $(ARGS)

# `.ci/run` installs the compilers that a machine lacks into these folders.
test-libraries test-installation: export PATH := $(PATH):$(CACHE)/python/bin:$(CACHE)/go/bin:$(CACHE)/rust/bin:$(CACHE)/java/bin
test-libraries: dist/emqttd #- run client libraries in Java, Go, Rust and Python, and Home Assistant; ARGS="-t 'Paho Go'"
	@test/product/libraries/build.sh
	@TEST_PART=libraries EMQTTD_BINARY=dist/emqttd $(TEST_ON_BUN) --maxWorkers=1 $(ARGS)

test-installation: dist/emqttd #- upgrade three nodes, switch all features on, and run them through faults; MINUTES=30 SEED=1
	@test/product/libraries/build.sh go python
	@TEST_PART=installation EMQTTD_BINARY=dist/emqttd $(TEST_ON_BUN) $(ARGS)

test-kafka: dist/emqttd #- run the tests of Kafka with 4.4 and 4.0, also three nodes that fail under load; KAFKA=4.4.0
	@$(BUN) scripts/release/npm/buildNpmPackage.ts
	@for version in $(or $(KAFKA),4.4.0 4.0.0); do \
	  TEST_KAFKA=$$version TEST_PART=kafka EMQTTD_BINARY=dist/emqttd $(TEST_ON_BUN) --maxWorkers=1 $(ARGS) || exit; \
	done

test-valkey: dist/emqttd #- run the tests of Redis against Valkey
	@TEST_VALKEY=1 EMQTTD_BINARY=dist/emqttd $(TEST_ON_BUN) $$(grep -rl RedisServer.start test) $(ARGS)

conformance: $(READY) #- run the conformance tests over each transport on Bun and Deno, into docs/reference/conformance.md
	@$(BUN) scripts/conformance/runPairs.ts; status=$$?; $(BUN) scripts/conformance/build.ts && exit $$status

record-times: #- keep the times of the last runs in test/runner/times, to compare later runs with them
	@cp dist/times/*.tsv test/runner/times/

test-deno-all: $(READY) #- run all tests on Deno
	@$(TEST_ON_DENO) $(ARGS)

test-node: $(READY) #- run the conformance tests against the built npm package on Node.js; TEST_NODE=/path/to/node
	@$(BUN) scripts/release/npm/buildNpmPackage.ts
	@EMQTTD_TEST_PACKAGE=1 $(TEST_ENVIRONMENT) $(TEST_NODE) node_modules/vitest/vitest.mjs $(VITEST_OPTIONS) \
	  $(or $(ARGS),test/product/conformance test/broker/listener/tls.long.test.ts test/broker/listener/tlsRecords.long.test.ts test/base/platform/fetchTrusting.long.test.ts test/product/packages/nodeCommand.long.test.ts)

test-crash: $(READY) #- run 30 rounds of kills and power cuts, under load and during compaction; CRASH_SEED=7 runs one again
	@CRASH_ROUNDS=$${CRASH_ROUNDS:-30} $(MAKE) --no-print-directory test ARGS="test/product/crash test/store/model test/features/bridges/outages"

test-cluster: $(READY) #- kill, restart and split real clusters under load; CLUSTER_SEED=7 CLUSTER_ROUNDS=3
	@CLUSTER_ROUNDS=$${CLUSTER_ROUNDS:-3} $(MAKE) --no-print-directory test ARGS="test/cluster test/features/backups $(ARGS)"

test-upgrade: dist/emqttd #- run mixed clusters and rolling upgrades with the previous release; FORMER=/path/to/emqttd
	@$(call find_release,FORMER,lastRelease) && $(call find_release,OLDER,olderRelease) && \
		FAILOVER=1 EMQTTD_BINARY=dist/emqttd $(TEST_ON_BUN) --maxWorkers=2 $$(grep -rlE 'env\["(FORMER|OLDER)"\]' test) $(ARGS)

test-failover: dist/emqttd #- kill, freeze, restart and upgrade nodes behind HAProxy: SEEDS=5 FORMER=/path/to/emqttd; CASE=frozen SEED=3
	@FAILOVER=1 EMQTTD_BINARY=dist/emqttd $(TEST_ON_BUN) --maxWorkers=3 test/cluster/failover $(ARGS)

# The second optimizing compiler pays off only in a long run.
simulate: $(READY) #- simulate clusters with faults: SEEDS=10000 JOBS=2; SEED=7 TRACE=1 shows one run
	@$(BUSY_BUN) BUN_JSC_useFTLJIT=$$(($${SEEDS:-0} >= 500)) BUN_JSC_numberOfGCMarkers=1 BUN_JSC_useConcurrentGC=0 \
	  $(BUN) test/cluster/simulator/main.ts

site: $(READY) ## build the manual as a site into dist/site, if docs/ has changed
	@$(CHECK_PROCESSOR) $(BUN)
	@$(BUN) scripts/site/buildSite.ts

build: $(READY) ## build the executable dist/emqttd, its manual pages and its licence files
	@$(CHECK_PROCESSOR) $(BUN)
	@$(BUN) scripts/release/compile.ts
	@$(BUN) scripts/release/papers.ts

# Without PREFIX and DESTDIR, install.sh chooses the folder. Some shells do not expand the tilde of PREFIX=~/folder.
INSTALL_SH = $(SHELL) scripts/install.sh --prefix "$(DESTDIR)$(or $(PREFIX:~/%=$(HOME)/%),$(if $(DESTDIR),/usr/local))"

# Only the owner of the checkout builds. So `sudo make install` needs no npm, and leaves no files of root here.
install: ## build and install emqttd with man pages and completions; PREFIX is ~/.local, or /usr/local for root
	@if [ -O . ]; then $(MAKE) --no-print-directory -s dist/emqttd; else $(MAKE) --no-print-directory -q dist/emqttd || { \
	  echo 'make install: dist/emqttd is missing or outdated. Run `make build` first, without sudo' >&2; exit 2; }; fi
	@$(INSTALL_SH) --built dist

uninstall: ## remove what `make install` has installed; takes the same PREFIX and DESTDIR
	@$(INSTALL_SH) --uninstall

bytecode-order: dist/emqttd #- record the profile that orders the bytecode of the executable
	@$(BUN) scripts/release/bytecodeOrder.ts

# The folders count too, because they change when a file is removed. `make run` and `make test` use only the shell's
# built-in commands, so this is no `find`.
below = $(foreach entry,$(1),$(entry) $(call below,$(wildcard $(entry)/* $(entry)/.[a-z]*)))
dist/emqttd: $(READY) package.json LICENSE $(call below,src scripts/release scripts/site docs etc packaging)
	@$(MAKE) --no-print-directory build

test-binary: build #- run the end-to-end tests on dist/emqttd
	@EMQTTD_BINARY=dist/emqttd $(MAKE) --no-print-directory test ARGS="test/product/e2e test/cli $(wildcard test/features/*/cli) test/features/compat test/product/packages $(ARGS)"

test-helm: build #- check the Helm chart with a real API server, and run its pods as processes (docs/guides/kubernetes.md)
	@HELM_PODS=1 EMQTTD_BINARY=dist/emqttd $(TEST_ON_BUN) test/product/helm $(ARGS)

smoke: dist/emqttd dist/smoke.js #- try dist/emqttd: start, a durable message through a kill, ctl, dashboard, manual, a plugin, clean stop
	@BUN_BE_BUN=1 dist/emqttd dist/smoke.js

smoke-x64: dist/smoke.js #- run the smoke test for Linux x64 under qemu-user, on a processor without AVX (Nehalem)
	@$(BUN) scripts/smoke/foreign.ts linux-x64

smoke-arm64: dist/smoke.js #- run the smoke test for Linux arm64 under qemu-user, on a Raspberry Pi 3's processor (Cortex-A53)
	@$(BUN) scripts/smoke/foreign.ts linux-arm64

smoke-musl: dist/smoke.js #- run the smoke test for Alpine with Debian's musl
	@$(BUN) scripts/smoke/foreign.ts linux-x64-musl

smoke-windows: dist/smoke.js #- run the smoke test for Windows under Wine
	@$(BUN) scripts/smoke/foreign.ts windows-x64

dist/smoke.js: $(READY)
	@$(BUN) build scripts/smoke/smoke.ts --target=bun --outfile=$@ >/dev/null

release: $(READY) ## build archives for all platforms into dist/release; ARGS="linux-x64 macos-arm64" for some
	@$(CHECK_PROCESSOR) $(BUN)
	@$(BUN) scripts/release/repository.ts
	@$(BUN) scripts/release/release.ts $(ARGS)

first-release: $(READY) #- make the manual, install.sh, Compose and Helm use the published files; GITHUB_REPOSITORY=OWNER/NAME
	@$(BUN) scripts/release/repository.ts --published

home-assistant-app: $(READY) ## write the local app for Home Assistant into dist/home-assistant-app; ARGS=x64 or ARGS=arm64
	@$(CHECK_PROCESSOR) $(BUN)
	@$(BUN) scripts/release/homeAssistantApp.ts $(ARGS)

test-overload: $(READY) #- check that connected clients are served during attacks, 30 s each
	@EMQTTD_OVERLOAD_SECONDS=30 $(BUN) --bun node_modules/vitest/vitest.mjs $(VITEST_OPTIONS) test/broker/overload

packages: build #- build a .deb and an .rpm of dist/emqttd into dist/packages
	@$(BUN) scripts/release/packages.ts

check: $(READY) ## check types, lint, Effect diagnostics, format, architecture, conformance table
	@passed=0; failed=0; \
	for step in $(CHECKS); do \
	  if $(MAKE) --no-print-directory $$step; then passed=$$((passed + 1)); echo "ok      $$step"; \
	  else failed=$$((failed + 1)); echo "FAILED  $$step (alone: make $$step)"; fi; \
	done; \
	echo "$$passed passed, $$failed failed"; \
	test $$failed -eq 0

# Each further checker would resolve the same types again. GOGC makes the compiler collect garbage less often.
check-types: $(READY)
	@GOGC=400 $(BIN)/tsc -p tsconfig.json --checkers 1 --incremental --tsBuildInfoFile node_modules/.cache/types.tsbuildinfo

# Features extend types such as Settings for the whole program. Without them, the compiler shows if the core uses that.
check-core: $(READY)
	@GOGC=400 $(BIN)/tsc -p scripts/tsconfig.core.json --checkers 1

check-lint: $(READY)
	@$(BIN)/oxlint --deny-warnings src test scripts packaging/home-assistant/src

check-effect: $(READY)
	@$(BIN)/effect-tsgo diagnostics --strict --project tsconfig.json --format text --lspconfig '$(EFFECT_RULES)'

check-format: $(READY)
	@$(DENO) fmt --check

check-architecture: $(READY)
	@$(BUN) --bun node_modules/vitest/vitest.mjs run --config test/vitest.config.ts --root . --reporter=dot test/architecture.test.ts

check-conformance: $(READY)
	@$(BUN) scripts/conformance/build.ts --check

bench: bench-$(WHAT) ## measure speed or memory: WHAT=brokers is the default, and WHAT=list shows the others

# MAKE_COMMAND stands for MAKE here, because `make -n` runs each line that expands MAKE.
bench-%: $(READY)
	@MAKE="$(MAKE_COMMAND)" $(BUN) scripts/bench/dispatch.ts $* $(ARGS)

profile: $(READY) #- record a CPU profile of the broker under a scenario: make profile ARGS=qos1
	@$(BUN) scripts/bench/profile.ts $(ARGS)

interop: $(READY) #- run the Eclipse Paho suite: make interop SUITE=<clone of eclipse/paho.mqtt.testing>
	@test -n "$(SUITE)" || { \
	  echo 'interop: say where the suite is: make interop SUITE=<folder>, a clone of eclipse/paho.mqtt.testing' >&2; exit 2; }
	@$(BUN) scripts/interop/interop.ts "$(SUITE)"

settings: $(READY) ## write etc/emqttd.toml, the generated pages of docs/reference and the types of the library from src/config/sections
	@$(BUN) scripts/defaults.ts

alert-examples: $(READY) ## cause each alert, and write test/features/alerts/examples/; KIND=bridge_down causes only this one, KIND=none only renders
	@UPDATE_EXAMPLES=1 RELEASE_CHECK=1 $(TEST_ON_BUN) test/features/alerts/everyKind.long.test.ts $(if $(KIND),-t 'each kind|$(KIND)')
	@UPDATE_EXAMPLES=1 $(TEST_ON_BUN) test/features/alerts/examples/

fmt: $(READY) ## format the sources
	@$(DENO) fmt --quiet

clean: ## remove what was installed, built and measured (not data/)
	rm -rf node_modules dist coverage

help-all: help ## also list the other targets
	@echo
	@$(call describe,#-)

# Installs the packages if the lockfile has changed. If npm ignores install scripts, this rule runs Bun's script itself.
# If that script fails, as on a processor without SSE4.2, npm drops Bun in silence. Finding the cause needs Bun's files.
# The appended line end takes the place of `touch`, which is no built-in command.
$(READY): package-lock.json
	@command -v npm >/dev/null || { echo 'npm is missing: install Node.js 20 or later, which brings it' >&2; exit 1; }
	@$(NPM_CI)
	@[ -d node_modules/bun ] || $(NPM_CI) --ignore-scripts
	@for bun in node_modules/@oven/*/bin/bun; do $(CHECK_PROCESSOR) "$$bun" || { rm -f $@; exit 69; }; done
	@$(BUN) --version >/dev/null 2>&1 || (cd node_modules/bun && node install.js) || { \
	  echo 'Bun could not be set up: node_modules/bun/install.js failed, see above' >&2; exit 1; }
	@echo >>$@
