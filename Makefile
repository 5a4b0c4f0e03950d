# Run `make` alone to see what there is.

SHELL   := /bin/sh
ROOT    := $(abspath $(dir $(lastword $(MAKEFILE_LIST))))
# Without a tag the programs name themselves, by core.Release and the revision.
VERSION := $(shell git -C "$(ROOT)" describe --tags --dirty 2>/dev/null)
LDFLAGS := -X github.com/pulsemq/pulsemq/core.Version=$(VERSION)

# Every Go module of the repository but the one that only pins the linters.
MODULES := $(shell cd "$(ROOT)" && find . -name go.mod -not -path '*/testdata/*' -not -path '*/node_modules/*' \
	-not -path './tools/lint/*' -exec dirname {} \; | sort)

# The race detector needs a C compiler; without one the tests run without it.
RACE := $(shell cc="$$(go env CC)"; command -v $${cc%% *} >/dev/null 2>&1 && [ "$$(go env CGO_ENABLED)" = 1 ] && echo -race)

# The detector has each process sleep a second before it exits, and the tests of pulsectl start hundreds.
export GORACE ?= atexit_sleep_ms=0

# Packages in which nothing runs beside anything else, neither in the code nor in the tests, as tools/house checks: the
# race detector has nothing to find there, and takes many times as long. What runs their code in several threads, as
# shard/reactor and netio do, is tested with it.
ALONE := $(addprefix github.com/pulsemq/pulsemq/,core cluster cluster/replica cluster/link segment segment/format segment/inspect shard shard/port shard/group shard/group/cursor shard/queue shard/queue/window shard/queue/deadletter)

# How long `make fuzz` gives each target.
FOR ?= 30s

STATICCHECK := go tool -modfile="$(ROOT)/tools/lint/go.mod" staticcheck

# $(call each,COMMAND) runs COMMAND in every module and fails at the end if it failed in one.
each = @failed=; for module in $(MODULES); do echo "== $$module: $(strip $(1))"; \
	(cd "$(ROOT)/$$module" && $(1)) || failed="$$failed $$module"; done; \
	if [ -n "$$failed" ]; then echo "failed in:$$failed" >&2; exit 1; fi

.DEFAULT_GOAL := help

.PHONY: help
help: ## List the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-11s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: build
build: ## Build the programs into bin/
	@mkdir -p "$(ROOT)/bin"
	@cd "$(ROOT)" && for program in cmd/*/main.go; do \
		name=$$(basename "$$(dirname "$$program")"); echo "bin/$$name"; \
		CGO_ENABLED=0 go build -buildvcs=auto -trimpath -ldflags '$(LDFLAGS)' -o "bin/$$name" "./cmd/$$name" || exit 1; done

.PHONY: run
run: ## Build and start a broker on 127.0.0.1:9090 that keeps its data in ./data
	@mkdir -p "$(ROOT)/bin"
	@cd "$(ROOT)" && for name in pulsemq pulsectl; do \
		echo "building bin/$$name (the first time this takes a minute or more)"; \
		CGO_ENABLED=0 go build -buildvcs=auto -trimpath -ldflags '$(LDFLAGS)' -o "bin/$$name" "./cmd/$$name" || exit 1; \
	done && exec bin/pulsemq

.PHONY: demo
demo: build ## Start a broker on free ports, move a million verified messages, say how fast, clean up
	@cd "$(ROOT)" && go run ./tools/demo

.PHONY: cluster
cluster: build ## Start three brokers on 127.0.0.1:9090, 9190 and 9290 that keep their data in ./data-cluster
	@cd "$(ROOT)" && go build -o bin/demo ./tools/demo && exec bin/demo -cluster data-cluster

.PHONY: demo-cluster
demo-cluster: build ## Kill a leader of three brokers under a producer, verify, say for how long nobody could write
	@cd "$(ROOT)" && go run ./tools/demo -failover

.PHONY: test
test: check ## Check the source and run every test of every module
	@failed=; for module in $(MODULES); do cd "$(ROOT)/$$module" || exit 1; \
		alone=$$(go list ./... | grep -xF $(addprefix -e ,$(ALONE))); others=$$(go list ./... | grep -vxF $(addprefix -e ,$(ALONE))); \
		echo "== $$module: go test $(RACE)"; plain=; \
		if [ -n "$$alone" ]; then go test -p 1 -timeout 40m $$alone & plain=$$!; fi; \
		if [ -n "$$others" ]; then go test $(RACE) -timeout 40m $$others || failed="$$failed $$module"; fi; \
		if [ -n "$$plain" ]; then wait $$plain || failed="$$failed $$module"; fi; \
	done; if [ -n "$$failed" ]; then echo "failed in:$$failed" >&2; exit 1; fi

.PHONY: sdks
sdks: ## Check and test the SDKs in other languages than Go: make sdks ONLY=python
	@"$(ROOT)/clients/check" $(ONLY)

.PHONY: sdk-installs
sdk-installs: ## Install each SDK into an empty project as its README says, and run that README
	@"$(ROOT)/clients/check-installs" $(ONLY)

# Where Kafka and its clients are kept between runs.
KAFKA_CLIENTS ?= $(ROOT)/bin/kafka

.PHONY: kafka
kafka: ## Run Kafka's clients, tools, Streams and Connect against a broker: make kafka ONLY=Smoke/sarama
	@"$(ROOT)/tools/kafka/install" "$(KAFKA_CLIENTS)"
	@cd "$(ROOT)/tools/kafka" && KAFKA_CLIENTS="$(abspath $(KAFKA_CLIENTS))" go test -count 1 -timeout 30m -run '$(ONLY)' .

.PHONY: kafka-check
kafka-check: ## Lint the programs of make kafka, and run a few of franz-go's own tests
	@"$(ROOT)/tools/kafka/check" "$(KAFKA_CLIENTS)"

.PHONY: kafka-suites
kafka-suites: build ## Run franz-go's and librdkafka's own tests against a broker: make kafka-suites ONLY=Librdkafka/0030
	@"$(ROOT)/tools/kafka/install" "$(KAFKA_CLIENTS)" java librdkafka
	@cd "$(ROOT)/tools/kafka" && go mod download && KAFKA_CLIENTS="$(abspath $(KAFKA_CLIENTS))" PULSEMQ_BIN="$(ROOT)/bin/pulsemq" \
		go test -exec ./isolated -count 1 -timeout 3h -parallel 6 -run 'SuiteOf$(ONLY)' . -suites

.PHONY: check
check: ## Check formatting, go vet and staticcheck
	@cd "$(ROOT)" && unformatted=$$(gofmt -l .) && if [ -n "$$unformatted" ]; then \
		echo "not formatted, run gofmt -w on:" >&2; echo "$$unformatted" >&2; exit 1; fi
	$(call each,go vet ./...)
	$(call each,$(STATICCHECK) ./...)

.PHONY: generate
generate: ## Write every generated file anew: codecs, protocol docs, docs/CONFIG.md
	$(call each,go generate ./...)

.PHONY: cross
cross: ## Build and vet for linux amd64 and arm64, and for macOS
	@for target in linux/amd64 linux/arm64 darwin/arm64 darwin/amd64; do for module in $(MODULES); do \
		echo "== $$target $$module"; \
		(cd "$(ROOT)/$$module" && export CGO_ENABLED=0 GOOS=$${target%/*} GOARCH=$${target#*/} && go build ./... && go vet ./...) || exit 1; \
	done; done
	@echo "== windows/amd64 pulsectl" && cd "$(ROOT)" && GOOS=windows go build -o /dev/null ./cmd/pulsectl

.PHONY: fuzz
fuzz: ## Run every fuzz target for a while: make fuzz FOR=10m
	@for module in $(MODULES); do cd "$(ROOT)/$$module" || exit 1; \
		go list -f '{{$$dir := .Dir}}{{range .TestGoFiles}}{{$$dir}}/{{.}} {{end}}{{range .XTestGoFiles}}{{$$dir}}/{{.}} {{end}}' ./... | \
		xargs grep -HoE '^func Fuzz[A-Za-z0-9_]*' | sed -E 's|^(.*)/[^/]*:func |\1 |' | sort -u | \
		while read -r package target; do echo "== $$module $${package#$(ROOT)/} $$target"; \
			go test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FOR) "$$package" || exit 1; \
		done || exit 1; done

ROUNDS   ?= 100
FAULTS   ?=
SCENARIO ?=
SEED     ?= $(shell od -An -N4 -tu4 /dev/urandom)

.PHONY: chaos
chaos: build ## Hurt a real broker in every way this machine allows: make chaos SCENARIO=full-disk, or ROUNDS=300 FAULTS=power,kill
	@cd "$(ROOT)/tools/chaos/forgetful" && go build -o "$(ROOT)/bin/forgetful" .
	@cd "$(ROOT)" && go build -o bin/chaos ./tools/chaos && \
		bin/chaos -bin bin/pulsemq -forgetful bin/forgetful -rounds "$(ROUNDS)" -faults "$(FAULTS)" -scenario "$(SCENARIO)" -seed $(SEED)

.PHONY: mutants
mutants: ## Take rules of recovery and acknowledgement out in turn; their tests must fail: make mutants ONLY=journal
	@cd "$(ROOT)" && go run ./tools/mutants -run '$(ONLY)'

# Where measurements keep their data while they run, and where the pages go.
DIR  ?= .
OUT  ?= bench/results

# How often each is taken, and how many seeds are simulated.
bench bench-peers bench-kafka: RUNS ?= 5
sim: RUNS ?= 200
sim: NODES ?= 1

.PHONY: bench
bench: build ## Measure the speed table: make bench RUNS=3 ROWS=batch-sync,single-sync DIR=/mnt/nvme OUT=results, or ROWS=sdks
ifeq ($(ROWS),sdks)
	@cd "$(ROOT)" && go run ./bench/languages -dir "$(DIR)" -runs $(RUNS) -out "$(OUT)" $(ONLY)
else
	@cd "$(ROOT)" && bin/pulsebench table --dir "$(DIR)" --runs $(RUNS) --out "$(OUT)" $(if $(ROWS),--rows $(ROWS))
endif

.PHONY: bench-peers
bench-peers: build ## Measure PulseMQ beside other brokers: make bench-peers RUNS=3 DIR=/mnt/nvme OUT=results
	@cd "$(ROOT)/bench/peers" && go build -o "$(ROOT)/bin/peers" .
	@cd "$(ROOT)" && bin/peers -programs bin -dir "$(DIR)" -runs $(RUNS) -out "$(OUT)" $(if $(CONTESTS),-contests $(CONTESTS)) \
		$(if $(PEERS),-peers $(PEERS)) $(if $(IGGY),-iggy "$(IGGY)") $(if $(KAFKA),-kafka "$(KAFKA)")

.PHONY: bench-kafka
bench-kafka: build ## Measure PulseMQ beside Kafka, with Kafka's own load programs: make bench-kafka RUNS=3 DIR=/mnt/nvme
	@"$(ROOT)/tools/kafka/install" "$(KAFKA_CLIENTS)" java librdkafka
	@cd "$(ROOT)/bench/peers" && go build -o "$(ROOT)/bin/peers" .
	@cd "$(ROOT)" && bin/peers kafka -clients "$(KAFKA_CLIENTS)" -dir "$(DIR)" -runs $(RUNS)

.PHONY: sim
sim: ## Simulate brokers, clients, faults from seeds: make sim NODES=3 SEED=7 RUNS=1
	@cd "$(ROOT)" && GODEBUG=madvdontneed=0 go run ./tools/sim -nodes $(NODES) -seed $(SEED) -runs $(RUNS)

.PHONY: console
console: ## Build the web console's files anew; needs Node
	@cd "$(ROOT)/admin/console" && npm ci --silent && npm run --silent format && npm run --silent build

.PHONY: console-check
console-check: ## Lint the web console and test it in Chromium
	@cd "$(ROOT)/admin/console" && npm ci --silent && npm run --silent check && npm test

.PHONY: upgrade-check
upgrade-check: ## Take a data folder from each earlier release to this one and back
	@cd "$(ROOT)" && go test ./tools/upgrade -releases releases.txt

.PHONY: deploy-check
deploy-check: ## Try image, packages, unit, chart and rules: make deploy-check ONLY=chart
	@"$(ROOT)/deploy/check" $(ONLY)

ENGINE         ?= docker
RELEASE_CONFIG ?= deploy/packages/goreleaser.yaml

.PHONY: image
image: ## Build the container image pulsemq: make image ENGINE=podman
	@cd "$(ROOT)" && deploy/image/context.sh bin/image && \
		$(ENGINE) build --platform "linux/$$(go env GOARCH)" --tag pulsemq bin/image

.PHONY: release
release: ## Build archives, deb, rpm, SBOMs and checksums into bin/release; needs goreleaser and syft
	@cd "$(ROOT)" && RELEASE=$$(sed -n 's/^const Release = "\(.*\)"/\1/p' core/version.go) \
		goreleaser release --clean --skip=publish --config "$(RELEASE_CONFIG)" \
		$$(git describe --tags --exact-match >/dev/null 2>&1 || echo --snapshot)

.PHONY: clean
clean: ## Remove what was built; data folders stay
	rm -rf "$(ROOT)/bin"
