# Waltz. `make` lists what there is.

SHELL := /bin/bash
MAKEFLAGS += --no-print-directory
GO := source scripts/go-flags.sh && go
BUF := scripts/linter.sh buf
LINTER := source scripts/go-flags.sh && GOMEMLIMIT=6GiB scripts/linter.sh golangci-lint
PKGS ?= ./...
BIN ?= bin
TEST_TIMEOUT ?= 40m
SEEDS ?= 100000
FUZZTIME ?= 30s
PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64

MAINS := ./cmd/waltz ./examples/ledger

.DEFAULT_GOAL := help
.PHONY: help
help: ## list the targets
	@awk 'BEGIN {FS = ":.*## "} /^[a-z0-9-]+:.*## / {printf "  %-14s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

.PHONY: build
build: ## build bin/waltz and bin/ledger
	@echo "building (the first time takes several minutes)"
	@go mod download
	@$(GO) build -o $(BIN)/ $(MAINS)

.PHONY: demo
demo: ## build bin/ledger, and run its demo on an embedded log and SQLite; LOG=zk://... takes a cluster's log
	@echo "building the ledger (the first time takes a few minutes)"
	@$(GO) build -o $(BIN)/ ./examples/ledger
	@$(BIN)/ledger demo $(if $(LOG),--log "$(LOG)")

# With go run, make would return at Ctrl-C before the demo has cleaned up.
.PHONY: demo-cluster
demo-cluster: ## run the ledger on a cluster, on PostgreSQL and MariaDB, with sinks; race for an overdraft, a hold and a reversal, kill an applier and a server under load, and audit
	@scripts/install-deps.sh demo
	@$(MAKE) build MAINS="$(MAINS) ./internal/test/democluster"
	@$(BIN)/democluster -bin $(BIN)

.PHONY: dist
dist: ## build archives, Debian packages and checksums for PLATFORMS into dist/
	@scripts/dist.sh $(PLATFORMS)

CLUSTER_DIR ?= .cluster
PARTITIONS ?= 4

.PHONY: cluster
cluster: install-deps build ## start ZooKeeper, 3 storages and 3 servers on this machine; the last line is the log's address; RESTORE='--from BACKUP' fills a new one
	@go run ./scripts/cluster -waltz "$(BIN)/waltz" -dir "$(CLUSTER_DIR)" -partitions $(PARTITIONS) $(if $(CERTS),-certs "$(abspath $(CERTS))") up $(RESTORE)

.PHONY: cluster-down
cluster-down: ## stop them; their data stays in CLUSTER_DIR
	@go run ./scripts/cluster -dir "$(CLUSTER_DIR)" down

# go test shows the progress only if it runs in the package's folder.
.PHONY: regions
regions: install-deps build ## run the ledger in three modelled regions, cut one off under load, and audit the books (Linux); MEASURE=1 measures pauses and costs
	@cd internal/test/regions && TMPDIR="$${TMPDIR:-/tmp}" WALTZ_TEST_BIN="$(abspath $(BIN))" \
		../../../scripts/test.sh -tags regions -run '^Test$(if $(filter 1,$(MEASURE)),Measure,TheLedger)' $(GO_TEST_FLAGS)

.PHONY: install-deps
install-deps: ## install what the tests need, or tell what to install
	@scripts/install-deps.sh

GO_TEST_FLAGS = -timeout $(TEST_TIMEOUT) $(TESTFLAGS)

.PHONY: test
test: ## the quick tests, and contexts, the ledger, sinks and a cluster on real servers; PKGS=./sinks or ALL=1 tests packages with their servers; LONG=1 adds the long tests, RACE=1 the race detector
ifneq ($(origin PKGS),file)
	@scripts/install-deps.sh
	@WALTZ_SKIP_LONG=$(if $(filter 1,$(LONG)),,1) scripts/timed.sh "make test" scripts/test.sh $(GO_TEST_FLAGS) $(PKGS)
else ifneq ($(filter 1,$(ALL) $(LONG)),)
	@scripts/install-deps.sh
	@scripts/timed.sh "make test" scripts/test-tier.sh all $(GO_TEST_FLAGS)
else
	@scripts/install-deps.sh quick
	@scripts/test-tier.sh quick $(GO_TEST_FLAGS)
endif

.PHONY: check
check: ## what a release must pass beside .ci/run (an hour); PART=drills runs one part, or any suite of scripts/suite.sh
	@scripts/timed.sh "make check" $(if $(PART),scripts/parts.sh $(PART),scripts/check.sh)

.PHONY: compat
compat: install-deps ## the data of every release opens, the last release's documented programs work, and so does a rolling upgrade from it
	WALTZ_TEST_BIN=$$(scripts/test-programs.sh) && export WALTZ_TEST_BIN && WALTZ_CHECK=1 scripts/test.sh -tags compat -count 1 \
		-run '^Test(StoredDataOpens|TheLastReleasesProgramsWork|RollingUpgrade|WriteFixtures)$$' $(GO_TEST_FLAGS) ./internal/test/compat ./docs

.PHONY: check-dist
check-dist: dist ## compile the examples for PLATFORMS, too, and run a log and a sink from the Debian package
	@scripts/dist.sh -examples $(PLATFORMS)
	TMPDIR="$${TMPDIR:-/tmp}" RACE=0 scripts/test.sh -tags dist -count 1 ./packaging

.PHONY: fuzz
fuzz: ## run every fuzz target for FUZZTIME; PART=storage runs those in one folder
	@scripts/fuzz.sh $(FUZZTIME) $(PART)

# With the tag, the storage overwrites buffers after their use, as with the race detector.
.PHONY: soak
soak: install-deps ## the longest form of the tests, one package at a time (hours); PKGS=./storage runs one
	WALTZ_SOAK=1 scripts/test.sh -tags poison -p 1 -count 1 -timeout 0 $(TESTFLAGS) $(PKGS)

.PHONY: mutants
mutants: install-deps ## plant every bug of scripts/mutants/mutants.tsv and demand that its test catches it (hours); PART names some
	go run ./scripts/mutants $(PART)

.PHONY: sim
sim: ## run SEEDS schedules of the simulator; tells the shortest form of one that fails
	go run ./scripts/sim -seeds $(SEEDS)

.PHONY: sim-mutants
sim-mutants: ## which seed of the simulator shows each planted protocol bug, as a table
	go run ./scripts/mutants -sim

.PHONY: lint
lint: ## formatting, static checks, protobuf lint, generated code up to date
	export GOWORK="$(CURDIR)/tools/modules.work" && $(LINTER) run ./... ./applier/sqltools/... ./examples/broker/...
	$(BUF) lint
	@$(MAKE) --no-print-directory check-generated

.PHONY: fmt
fmt: ## rewrite Go files with gofumpt, proto files with buf
	$(LINTER) fmt
	$(BUF) format -w

.PHONY: generate
generate: ## regenerate the protobuf code
	$(BUF) generate

# Generates into a scratch folder, so that a check never changes the work tree.
.PHONY: check-generated
check-generated:
	@out=$$(mktemp -d) && trap 'rm -rf "$$out"' EXIT && $(BUF) generate -o "$$out" && \
	for f in $$(cd "$$out" && find . -name '*.pb.go'); do \
		cmp "$$out/$$f" "$$f" || { echo "$$f is out of date: run make generate and commit it" >&2; exit 1; }; \
	done

.PHONY: docs
docs: ## build the manual as a site with search, into site/ (needs Python 3, and micromamba, mamba or conda)
	@scripts/site/build.sh

.PHONY: docs-reference
docs-reference: ## regenerate the manual's references of commands, metrics, alerts and sink files
	WALTZ_UPDATE=1 scripts/test.sh -count 1 -run '^TestReference(Of|IsUpToDate)' ./cmd/waltz ./docs ./sinks

.PHONY: vulncheck
vulncheck: ## known vulnerabilities in dependencies (needs vuln.go.dev; not part of .ci/run)
	go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 $(PKGS)

.PHONY: bench
bench: build ## measure appends and reads on one node (BENCHFLAGS)
	go run ./bench $(BENCHFLAGS)

.PHONY: cluster3
cluster3: build ## measure a server and three storages on this machine; one storage is killed under load
	go run ./bench cluster3 -kill $(BENCHFLAGS)

.PHONY: torture
torture: install-deps build ## break a cluster on this machine until a million transactions are done, and check every promise (TORTUREFLAGS)
	$(BIN)/waltz torture $(TORTUREFLAGS)

PROMOTIONS ?= 100

.PHONY: promotions
promotions: install-deps ## run examples/seats with its log in PostgreSQL through PROMOTIONS failovers, and check every answer; SEED repeats the faults
	scripts/test.sh -v -timeout $(TEST_TIMEOUT) -run NoSeatIsSoldTwice $(TESTFLAGS) ./internal/test/failover -promotions $(PROMOTIONS) -seed $(or $(SEED),$$RANDOM)

.PHONY: clean
clean: ## remove what build, dist and docs made
	rm -rf bin dist site
