# Run `make` without arguments to list the targets. A line that starts with ##@ begins a group in that list.

SHELL   := /bin/sh
ROOT    := $(abspath $(dir $(lastword $(MAKEFILE_LIST))))
# Without a tag, the programs report core.Release and the revision as their version.
VERSION := $(shell git -C "$(ROOT)" describe --tags --dirty 2>/dev/null)
LDFLAGS := -X github.com/pulsemq/pulsemq/core.Version=$(VERSION)

# Every Go module in the repository, except the one that only pins the linters.
export MODULES := $(shell cd "$(ROOT)" && find . -name go.mod -not -path '*/testdata/*' -not -path '*/node_modules/*' \
	-not -path './bin/*' -not -path './tools/repo/lint/*' -exec dirname {} \; | sort)

# How long `make fuzz` gives each target.
FOR ?= 30s

STATICCHECK := go tool -modfile="$(ROOT)/tools/repo/lint/go.mod" staticcheck

# Checks use the flags of the build, so that they share its compiled packages.
AS_BUILT := CGO_ENABLED=0 GOFLAGS="$$GOFLAGS -trimpath"

# go test, with an audit of the tests that the target skips.
GO_TEST = "$(ROOT)/tools/repo/test/go-test" $@

# $(call each,COMMAND) runs COMMAND in every module and fails at the end if it failed in one.
each = @failed=; for module in $(MODULES); do echo "== $@ $$module"; \
	(cd "$(ROOT)/$$module" && $(1)) || failed="$$failed $$module"; done; \
	if [ -n "$$failed" ]; then echo "failed in:$$failed" >&2; exit 1; fi

.DEFAULT_GOAL := help

# $(call list,FILE) prints the targets of a makefile.
list = @awk -F ':.*\#\# ' '/^\#\#@ / { printf "%s%s\n", groups++ ? "\n" : "", substr($$0, 5) } \
	groups && /^[a-z-]+:.*\#\# / { printf "  make %-18s %s\n", $$1, $$2 }' "$(ROOT)/$(1)"

.PHONY: help
help: ## List the targets
	$(call list,Makefile)

##@ Everyday

.PHONY: build
build: ## Build the programs into bin/
	@mkdir -p "$(ROOT)/bin"
	@cd "$(ROOT)" && for program in cmd/*/main.go; do \
		name=$$(basename "$$(dirname "$$program")"); echo "bin/$$name"; \
		CGO_ENABLED=0 go build -buildvcs=auto -trimpath -ldflags '$(LDFLAGS)' -o "bin/$$name" "./cmd/$$name" || exit 1; done

.PHONY: run
run: ## Build and start a broker on 127.0.0.1:9090, with its data in ./data
	@mkdir -p "$(ROOT)/bin"
	@cd "$(ROOT)" && for name in pulsemq pulsectl; do \
		echo "building bin/$$name (the first time this takes a few minutes)"; \
		CGO_ENABLED=0 go build -buildvcs=auto -trimpath -ldflags '$(LDFLAGS)' -o "bin/$$name" "./cmd/$$name" || exit 1; \
	done && exec bin/pulsemq

.PHONY: cluster
cluster: build ## Start three brokers on 127.0.0.1:9090, 9190 and 9290, with their data in ./data-cluster
	@cd "$(ROOT)" && go build -o bin/demo ./tools/system/demo && exec bin/demo -cluster data-cluster

.PHONY: test
test: ## Run the quick tests of the broker and the Go SDK, and two end-to-end checks; needs only Go
	@MODULES=. "$(ROOT)/tools/repo/test/run" short

.PHONY: check
check: vet ## Run gofmt, go vet and staticcheck
	$(call each,env $(AS_BUILT) $(STATICCHECK) -tags smoke ./...)
	@cd "$(ROOT)/tools/system/kafka" && $(AS_BUILT) go vet -tags smoke ./smoke/go

.PHONY: generate
generate: ## Regenerate all generated files: codecs, protocol docs, docs/CONFIG.md
	$(call each,go generate ./...)

.PHONY: clean
clean: ## Remove build output, but not data directories
	rm -rf "$(ROOT)/bin"

##@ Demos and benchmarks

.PHONY: demo
demo: build ## Send a million messages through a temporary broker, verify them and print the rate
	@cd "$(ROOT)" && go run ./tools/system/demo

.PHONY: demo-cluster
demo-cluster: build ## Kill a leader in a temporary cluster, verify the messages and print the failover time
	@cd "$(ROOT)" && go run ./tools/system/demo -failover

# Benchmarks keep their data in DIR while they run, and write their reports to OUT.
DIR  ?= .
OUT  ?= bench/results

# RUNS is the number of benchmark repetitions, or of simulated seeds.
bench bench-peers bench-kafka: RUNS ?= 5
bench-transactions: RUNS ?= 9
sim: RUNS ?= 200
sim: NODES ?= 1

PEERS_RUN = cd "$(ROOT)" && go build -C bench/peers -o ../../bin/peers . && bin/peers $(1) -dir "$(DIR)" -runs $(RUNS) -out "$(OUT)"

.PHONY: bench
bench: build ## Run the benchmarks: make bench RUNS=3 ROWS=batch-sync,single-sync DIR=/mnt/nvme OUT=results, or ROWS=sdks
ifeq ($(ROWS),sdks)
	@$(call PEERS_RUN,sdks) $(if $(ONLY),-only "$(ONLY)")
	@$(call PEERS_RUN,wide) -build=false $(if $(ONLY),-only "$(ONLY)")
else
	@cd "$(ROOT)" && bin/pulsebench table --check --dir "$(DIR)" --runs $(RUNS) --out "$(OUT)" $(if $(ROWS),--rows $(ROWS))
endif

##@ Longer tests

.PHONY: test-rest
test-rest: vet ## Run gofmt, go vet, and the quick tests of the packages that make test leaves out
	@"$(ROOT)/tools/repo/test/run" rest

.PHONY: test-long
test-long: ## Run the unit, property and simulator tests at full length
	@"$(ROOT)/tools/repo/test/run" long

.PHONY: test-race
test-race: ## Run the quick tests, and the Go client and HTTP API against real brokers, with the race detector; needs a C compiler
	@"$(ROOT)/tools/repo/test/run" race

.PHONY: test-process
test-process: ## Run the tests that start real brokers
	@"$(ROOT)/tools/repo/test/run" process

.PHONY: test-system
test-system: ## Run the chaos and abuse tests, and those with time or memory bounds; needs root
	@status=0; "$(ROOT)/tools/repo/test/run" system || status=1; \
		"$(ROOT)/tools/system/chaos/forgetful/test.sh" || status=1; exit $$status

.PHONY: sim
sim: ## Run the deterministic simulator: make sim NODES=3 WORKLOADS=any FAULTS=power,move SEED=7 RUNS=1
	@cd "$(ROOT)" && GODEBUG=madvdontneed=0 go run ./tools/sim -nodes $(NODES) -seed $(SEED) -runs $(RUNS) \
		$(if $(WORKLOADS),-workloads $(WORKLOADS)) $(if $(FAULTS),-faults $(FAULTS)) $(SIMFLAGS)

.PHONY: sdks
sdks: ## Lint and test the SDKs other than Go: make sdks ONLY=python
	@"$(ROOT)/clients/check" $(ONLY)

.PHONY: lint
lint: check ## Run make check, and lint the shell scripts, workflows, and benchmark and smoke programs in other languages
	@$(AS_BUILT) KAFKA_CLIENTS="$(abspath $(KAFKA_CLIENTS))" "$(ROOT)/tools/repo/lint/run" $(ONLY)

.PHONY: suites
suites: ## List the other test suites, which run in CI or nightly
	$(call list,tools/repo/suites.mk)

##@ Console, manual and releases

.PHONY: console
console: ## Rebuild the web console; needs Node
	@cd "$(ROOT)/admin/console" && npm ci --silent && npm run --silent format && npm run --silent build

.PHONY: site
site: ## Build the documentation site into bin/site and check its links; needs micromamba and npm
	@"$(ROOT)/tools/release/site/build"

ENGINE ?= docker

.PHONY: image
image: ## Build the container image pulsemq: make image ENGINE=podman
	@cd "$(ROOT)" && deploy/image/context.sh bin/image && \
		BUILDAH_FORMAT=docker $(ENGINE) build --platform "linux/$$(go env GOARCH)" --tag pulsemq bin/image

.PHONY: release
release: ## Build the binaries, packages, image, chart and SDKs into bin/release: make release ONLY=binaries
	@"$(ROOT)/deploy/release" $(ONLY)

include $(ROOT)/tools/repo/suites.mk
