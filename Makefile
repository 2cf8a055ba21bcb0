# pushfleet. "make help" lists the targets.

PREFIX   ?= /usr/local
DESTDIR  ?=
FUZZTIME ?= 60s
export TIMEOUT ?= 20m
SOAK     ?= 30m
LONG     ?= long properties fuzz
GO       ?= go
VERSION  ?= $(shell git describe --tags --dirty 2>/dev/null)
LDFLAGS  ?= $(if $(VERSION),-X github.com/pushfleet/pushfleet/internal/system/build.Version=$(VERSION))
export CGO_ENABLED ?= 0
# What scripts/test-deps.sh has unpacked: Prometheus and its tools.
export PATH := $(CURDIR)/.tools/usr/bin:$(PATH)

TIERS = integration,e2e,long
# What draws the dashboards, in TypeScript.
RENDER = dashboards/render
# The JavaScript client.
JS = clients/js

gofmt = files=$$(gofmt -l $$(find . -name '*.go' -not -path '*/node_modules/*' -not -path './.*')); if [ -n "$$files" ]; then echo "gofmt -w $$files"; exit 1; fi

.DEFAULT_GOAL := all
.PHONY: $(shell sed -n 's/^\([a-z0-9-]*\):.*/\1/p' Makefile)

##@ Every day
run: build ## a node on loopback with a little traffic, until ctrl-C
	@scripts/run.sh

quick: build ## the format check, and the logic tests that your changes since BASE (the main branch) can reach
	@$(gofmt)
	@scripts/test.sh quick

test: build ## the logic tests and a short run on three nodes; needs only Go. RACE=1 adds the race detector
	@scripts/test.sh logic+smoke $(if $(RACE),race)

# Code that plants trouble does what staticcheck warns of, and a test of full disks
# does the same thing twice (SA4000). An example that needs a running node has no caller.
lint: export GOFLAGS := $(shell $(GO) env GOFLAGS) -trimpath
lint: modules ## staticcheck, deadcode, tsc, eslint, shellcheck, ruff and mypy; "make deps" installs the last three
	$(GO) run honnef.co/go/tools/cmd/staticcheck@v0.8.2 -tags $(TIERS) -checks inherit,-SA4000 ./...
	@dead=$$($(GO) run golang.org/x/tools/cmd/deadcode@v0.54.0 -test -tags $(TIERS),plant ./...) || exit 1; \
		! echo "$$dead" | grep -v -e '^$$' -e 'example_test.go:.*func: Example$$'
	cd $(RENDER) && node_modules/.bin/tsc
	cd $(JS) && npm run --silent lint
	scripts/lint-scripts.sh

check: ## gofmt, go vet, sh -n, and a check for committed binaries
	@$(gofmt)
	$(GO) vet -trimpath -tags $(TIERS) ./...
	$(GO) vet -trimpath -tags $(TIERS),fewpartitions ./pushd/cluster/routing
	@for f in scripts/*.sh scripts/*/*.sh examples/*.sh systemd/scripts/* .ci/run; do sh -n $$f || exit 1; done
	@! LC_ALL=C git grep -al -e '^.ELF' -- ':!*.o' || { echo "binaries must not be committed: remove them with git rm --cached"; exit 1; }

# The compiler is faster with less garbage collection.
build: ## bin/pushd, bin/keeper and bin/pushctl
	GOGC=400 $(GO) build -trimpath -ldflags '$(LDFLAGS)' -o bin/ ./pushd ./keeper ./pushctl
	@ln -sf pushd bin/pushfleetd

all: check test ## format check, vet, build and "make test"

clean: ## remove build output
	rm -rf bin dist $(JS)/build $(JS)/dist

help: ## list the targets
	@awk -F ':.*## ' '/^##@/ { print "\n" substr($$0, 5) } /^[a-z0-9.\/-]+:.*## / { printf "  make %-17s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

##@ Examples
chat: build $(JS)/dist/index.js ## run the example chat application; see examples/chat
	@examples/run.sh chat

orders: build $(JS)/dist/index.js ## run the example with a Node.js back end; see examples/orders
	@examples/run.sh orders

##@ More tests
test-all: prepare ## all tests but the long ones; needs root on Debian, and installs what the tests need
	@FULL=1 scripts/test.sh logic+smoke integration race fleet e2e js+kernels

test-rest:
	@scripts/test.sh integration fleet e2e js+kernels

race: build ## the same as "make test RACE=1"
	@scripts/test.sh logic+smoke race

integration: build ## the tests with real nodes, under the race detector; ONLY=FOLDER selects some
	@scripts/test.sh integration

fleet: deps build releases ## tests of fleets of nodes and keepers in network namespaces
	@scripts/test.sh fleet

e2e: prepare ## tests of the built programs with real browsers, proxies and containers
	@scripts/test.sh e2e

js: build $(JS)/node_modules/.package-lock.json ## dist/pushfleet-VERSION.tgz, the JavaScript client, and its tests
	@scripts/test.sh js

test-kernels: ## test every probe on Debian's kernels in an emulator; about a minute each
	@scripts/test-kernels.sh $(KERNELS)

test-arm64: ## test the probes and pushd on Debian's arm64 kernels in an emulator; several minutes each
	@scripts/test-kernels.sh --arm64 $(KERNELS)

prepare: prepare-ci modules ## fetch and build everything that "make test-all" needs
	@GOGC=400 scripts/test-prepare.sh

# The downloads run beside the compiler.
prepare-ci: ## the same without the containers, kernels and dashboards, which .ci/run does not need
	@$(MAKE) --no-print-directory -j1 deps $(JS)/node_modules/.package-lock.json & downloads=$$!; \
		GOGC=400 $(MAKE) --no-print-directory -j1 build releases; built=$$?; \
		wait $$downloads && exit $$built

deps: ## install the system packages and tools that "make test-all" needs
	@scripts/test-deps.sh

releases: ## build the last release, which tests compare with
	@scripts/build-release.sh

all-releases: ## build every release, for the long tests of stored data
	@scripts/build-release.sh --all

modules: $(RENDER)/node_modules/.package-lock.json $(JS)/node_modules/.package-lock.json

# npm writes this file last, so that it tells whether the modules are current.
%/node_modules/.package-lock.json: %/package-lock.json
	cd $* && npm ci --ignore-scripts --legacy-peer-deps --no-audit --no-fund

##@ Long tests
test-long: deps ## "make long", "make properties" and "make fuzz", or the targets in LONG; takes hours
	@$(MAKE) --no-print-directory -k -j1 $(LONG)

long: prepare all-releases ## the tests with the tag "long", as root; ONLY=FOLDER selects some, as the next targets do
soak-fleet: build ## long faults, a disaster, and random faults for NEMESIS (3m) with CLIENTS (30000)
soak-fleet: ONLY = pushd/cluster/e2e/long_test.go pushd/node
soak-hosts: prepare ## replace hosts, copy their disks, and restore whole fleets
soak-hosts: ONLY = pushd/cluster/e2e/roles_long_test.go systemd
soak-keeper: build releases ## inject faults into keepers for NEMESIS (3m), and check linearizability
soak-keeper: ONLY = keeper/e2e
soak-experiments: build ## count the right verdicts of experiments on real nodes
soak-experiments: ONLY = pushctl/e2e
simulate: ## the simulators, with 1,000 nodes and with SEEDS (100000) seeds
simulate: ONLY = pushd/cluster/routing pushd/control/membership pushd/gateway pushctl/experiment keeper -keeper/e2e
long soak-fleet soak-hosts soak-keeper soak-experiments simulate:
	@$(if $(NEMESIS),E2E_NEMESIS=$(NEMESIS)) $(if $(CLIENTS),E2E_CLIENTS=$(CLIENTS)) FULL=1 ONLY='$(ONLY)' scripts/test.sh long

referee: build ## compares status, top, why, rollouts and experiments with the clients' own records, from SEED (5001); needs an idle machine
	BIN=$(CURDIR)/bin $(GO) test -trimpath -tags e2e,long -count=1 -timeout 0 -run TestScore -v ./internal/referee/e2e -referee.seed $(or $(SEED),5001)

properties: build ## the logic and integration tests with random seeds and ten times the cases, and RIGHTS_SEEDS (20000) stories
	@RAPID_SEED=0 RAPID_CHECKS=1000 TESTFLAGS=-count=1 scripts/test.sh logic integration
	@RAPID_SEED=0 RIGHTS_SEEDS=$(or $(RIGHTS_SEEDS),20000) TIMEOUT=0 scripts/test.sh smoke

fuzz: ## every fuzz target for FUZZTIME (60s)
	scripts/fuzz.sh $(FUZZTIME)

##@ Benchmarks
bench: build ## Go benchmarks, then 200,000 connections to one node
	$(GO) test -tags integration -run '^$$' -bench . -benchmem ./...
	scripts/bench/conns.sh 200000

bench-users: build ## the main benchmark: realistic users on three hosts, as root; USERS=--help lists the options
	$(GO) test -trimpath -c -o bin/bench.test ./pushctl/bench
	scripts/bench/users.py $(USERS)

bench-million: build ## a million connections to one node, with a heartbeat every PING_SECONDS (120)
	PING_SECONDS=$(or $(PING_SECONDS),120) scripts/bench/conns.sh 1000000

bench-peers: build ## compare pushd with mosquitto, nginx, nats-server and Bun; PEERS=--help lists the options
	$(GO) test -trimpath -c -o bin/bench.test ./pushctl/bench
	$(GO) build -trimpath -o bin/peers/nats-server github.com/nats-io/nats-server/v2
	PATH="$(CURDIR)/bin/peers:$$PATH" scripts/bench/peers.py $(PEERS)

bench-overload: build ## overload three nodes in control groups, as root; OVERLOAD=--help lists the options
	$(GO) build -trimpath -o bin/peers/nats-server github.com/nats-io/nats-server/v2
	scripts/bench/overload.py $(OVERLOAD)

bench-keeper: build ## three keepers with up to 4,000 nodes, compared with etcd if it is installed
	scripts/bench/keeper.sh

soak: build ## steady load for SOAK (30m); fails when a message is lost
	scripts/bench/soak.sh $(SOAK)

soak-memory: build ## three nodes with reconnects, rooms and stored messages for two hours; fails if memory grows
	BIN=$(CURDIR)/bin $(GO) test -tags e2e -timeout 0 -run '^$$' -bench Endurance -benchtime 1x -v ./pushd/cluster/e2e

soak-health: build ## 10 minutes of bad clients, a port scanner and an upgrade; fails if pushctl status reports a problem
	scripts/bench/soak-health.py bin

##@ Packaging
install: build ## install into PREFIX (/usr/local), with shell completions
	install -D -m 755 bin/pushd $(DESTDIR)$(PREFIX)/bin/pushd
	ln -sf pushd $(DESTDIR)$(PREFIX)/bin/pushfleetd
	install -D -m 755 bin/keeper $(DESTDIR)$(PREFIX)/bin/keeper
	install -D -m 755 bin/pushctl $(DESTDIR)$(PREFIX)/bin/pushctl
	install -d $(DESTDIR)$(PREFIX)/share/bash-completion/completions \
		$(DESTDIR)$(PREFIX)/share/zsh/site-functions $(DESTDIR)$(PREFIX)/share/fish/vendor_completions.d
	bin/pushctl completion bash > $(DESTDIR)$(PREFIX)/share/bash-completion/completions/pushctl
	bin/pushctl completion zsh > $(DESTDIR)$(PREFIX)/share/zsh/site-functions/_pushctl
	bin/pushctl completion fish > $(DESTDIR)$(PREFIX)/share/fish/vendor_completions.d/pushctl.fish

package: ## dist/pushfleet_VERSION_ARCH.deb; ARCH=arm64 to cross-compile
	@scripts/release/package.sh

release: ## dist/release: archives, .deb, .rpm, images and checksums for amd64 and arm64
	@scripts/release/release.sh

image: ## dist/pushfleet_VERSION_ARCH.oci.tar, a container image
	@scripts/release/image.sh

chart: ## dist/pushfleet-VERSION.chart.tgz, the Helm chart
	@scripts/release/chart.sh

dist/pushfleet.js: $(JS)/dist/index.js ## the JavaScript client as a single file for browsers
	@mkdir -p dist
	sed '/^..# sourceMappingURL/d' $< > $@

$(JS)/dist/index.js: $(JS)/node_modules/.package-lock.json $(wildcard $(JS)/src/*)
	cd $(JS) && npm run --silent build

##@ Generated files
gen: gen-handover ## regenerate the committed generated files: handover code, dashboards, eBPF objects (clang-14)
	$(GO) run ./dashboards/generate dashboards
	@scripts/gen-bpf.sh

gen-handover: ## regenerate the code that carries state across a live upgrade
	$(GO) run ./pushd/memory/handover/generate pushd

gen-docs: build ## docs/reference, from the built programs (needs root)
	GEN_DOCS=1 BIN=$(CURDIR)/bin $(GO) test -trimpath -tags e2e -count=1 -run TestReference ./docs/e2e
	GEN_DOCS=1 $(GO) test -trimpath -count=1 -run TestErrorReference ./internal/house

probe-release: ## let the probes support a Go release, as in RELEASE=go1.28.0, and test them with it (needs root)
	@GEN_LAYOUT=1 scripts/test-go-releases.sh $(RELEASE)

record-drills: ## record incidents on real nodes for the tests of internal/diagnosis/impact, and replay them; takes 4 minutes
	$(GO) test -trimpath -count=1 -tags $(TIERS) ./internal/diagnosis/impact/drills -drills.into $(CURDIR)/internal/diagnosis/impact/testdata
	$(GO) test -trimpath -count=1 ./internal/diagnosis/impact

dashboards-png: build $(RENDER)/node_modules/.package-lock.json ## screenshots of the dashboards, for 3 and 200 nodes; takes 10 minutes on an idle machine
	BIN=$(CURDIR)/bin DASHBOARDS_PNG=$(CURDIR)/dashboards/png $(GO) test -tags e2e,long -count=1 -timeout 0 -run TestPictures ./dashboards/e2e
