# The test suites that few changes need. The Makefile includes this file, and `make suites` lists them.

##@ Static checks and other platforms

.PHONY: vet
vet: ## Check the formatting of the Go code and run go vet
	@cd "$(ROOT)" && unformatted=$$(gofmt -l $$(ls -d */ | grep -vx bin/)) && if [ -n "$$unformatted" ]; then \
		echo "not formatted, run gofmt -w on:" >&2; echo "$$unformatted" >&2; exit 1; fi
	$(call each,env $(AS_BUILT) go vet ./...)

.PHONY: vulncheck
vulncheck: ## Look for known vulnerabilities in the Go dependencies; needs the internet
	$(call each,go run golang.org/x/vuln/cmd/govulncheck@v1.10.0 ./...)

.PHONY: cross-build
cross-build: ## Compile the released programs for every platform of a release
	@"$(ROOT)/deploy/cross-build"

.PHONY: cross
cross: cross-build ## Build and vet for linux amd64 and arm64, and for macOS
	@for target in linux/amd64 linux/arm64 darwin/arm64 darwin/amd64; do for module in $(MODULES); do \
		echo "== $$target $$module"; \
		(cd "$(ROOT)/$$module" && export CGO_ENABLED=0 GOOS=$${target%/*} GOARCH=$${target#*/} && go build ./... && go vet ./...) || exit 1; \
	done; done

# The packages whose threads share memory without locks. qemu-user ignores requests for huge pages.
LOCK_FREE := ./ring/... ./netio ./netio/peer ./netio/wake ./shard/loop ./shard/port

.PHONY: test-arm
test-arm: ## Run the quick tests of the lock-free packages for arm64, under qemu-user: make test-arm ONLY=./ring
	@cd "$(ROOT)" && $(AS_BUILT) GOARCH=arm64 RAPID_SEED=1 \
		$(GO_TEST) -short -skip '^TestSystem|UseHugePages' -exec qemu-aarch64 $(or $(ONLY),$(LOCK_FREE))

.PHONY: race-build
race-build: ## Compile what test-race needs, without running it
	@"$(ROOT)/tools/repo/test/run" race-build

##@ Fault injection

ROUNDS   ?= 100
FAULTS   ?=
SCENARIO ?=
NEW_SEED := $(strip $(shell od -An -N4 -tu4 /dev/urandom))
SEED     ?= $(NEW_SEED)

.PHONY: chaos
chaos: build ## Inject faults into a real broker: make chaos SCENARIO=full-disk, or ROUNDS=300 FAULTS=power,kill
	@cd "$(ROOT)/tools/system/chaos/forgetful" && go build -o "$(ROOT)/bin/forgetful" .
	@cd "$(ROOT)" && go build -o bin/chaos ./tools/system/chaos && \
		bin/chaos -bin bin/pulsemq -forgetful bin/forgetful -rounds "$(ROUNDS)" -faults "$(FAULTS)" -scenario "$(SCENARIO)" -seed $(SEED)

CRASHES ?= 20
# Set ACCEL=tcg if the guest hangs under nested virtualization.
ACCEL ?= kvm:tcg
# GUEST=large has 16 CPUs, two NUMA nodes, XFS and Debian's stock kernel.
GUEST ?= small
GUEST_KERNEL = $(if $(filter large,$(GUEST)),amd64,cloud-amd64)

.PHONY: machine-crash
machine-crash: ## Kill a QEMU machine under load, and verify every message; needs root: make machine-crash GUEST=large CRASHES=4
	@"$(ROOT)/tools/system/chaos/guest/build" "$(ROOT)/bin/guest/$(GUEST_KERNEL)" $(GUEST_KERNEL)
	@cd "$(ROOT)/tools/system/chaos/forgetful" && go build -o "$(ROOT)/bin/forgetful" .
	@cd "$(ROOT)" && go build -o bin/chaos ./tools/system/chaos && unshare --net sh -c 'ip link set lo up && \
		exec bin/chaos -scenario machine -accel $(ACCEL) -host $(GUEST) -guest bin/guest/$(GUEST_KERNEL) -forgetful bin/forgetful -rounds $(CRASHES) -seed $(SEED)'

.PHONY: outages
outages: ## Check that work resumes after each kind of disk and bucket operation has failed, in the simulator
	cd "$(ROOT)" && go test -count=1 -timeout 1h ./tools/sim/outage -all

PARTS ?= 2

.PHONY: disk-faults
disk-faults: ## Fail each disk and bucket operation of every job and recovery in turn, in the simulator: make disk-faults PARTS=8
	cd "$(ROOT)" && go test -c -o bin/diskfault.test ./tools/sim/diskfault && cd tools/sim/diskfault && \
		seq $(PARTS) | GOMAXPROCS=1 xargs -P $(PARTS) -I {} "$(ROOT)/bin/diskfault.test" -test.run Fails -all -part {}/$(PARTS)

.PHONY: fuzz
fuzz: ## Run every fuzz target for a while: make fuzz FOR=10m
	@for module in $(MODULES); do cd "$(ROOT)/$$module" || exit 1; \
		go list -f '{{$$dir := .Dir}}{{range .TestGoFiles}}{{$$dir}}/{{.}} {{end}}{{range .XTestGoFiles}}{{$$dir}}/{{.}} {{end}}' ./... | \
		xargs grep -HoE '^func Fuzz[A-Za-z0-9_]*' | sed -E 's|^(.*)/[^/]*:func |\1 |' | sort -u | \
		while read -r package target; do echo "== $$module $${package#$(ROOT)/} $$target"; \
			go test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FOR) "$$package" || exit 1; \
		done || exit 1; done

.PHONY: mutants
mutants: ## Remove safety rules one at a time and expect their tests to fail: make mutants ONLY=journal
	@cd "$(ROOT)" && go run ./tools/repo/mutants -run '$(ONLY)'

##@ Stress tests

.PHONY: soak
soak: ## Run the property tests, simulator and chaos with new seeds, then fuzzing and mutants; takes hours
	@echo "make soak SEED=$(SEED) repeats this run"
	RAPID_SEED=$(SEED) RAPID_CHECKS=1000 $(MAKE) test-long
	for workloads in messages transactions tiering any; do \
		$(MAKE) sim SEED=$(SEED) WORKLOADS=$$workloads RUNS=1000 && \
		$(MAKE) sim SEED=$(SEED) WORKLOADS=$$workloads RUNS=1000 NODES=3 && \
		$(MAKE) sim SEED=$(SEED) WORKLOADS=$$workloads RUNS=100 NODES=5 || exit 1; done
	$(MAKE) sim SEED=$(SEED) WORKLOADS=transactions,tiering,queues,kafka RUNS=200 NODES=3
	for nodes in 1 3; do $(MAKE) sim SEED=$(SEED) WORKLOADS=any RUNS=1000 NODES=$$nodes SIMFLAGS=-memory || exit 1; done
	$(MAKE) chaos SEED=$(SEED)
	cd "$(ROOT)" && PULSEMQ_NETWORK_SEED=$(SEED) $(GO_TEST) -count=1 -run TestRealBrokerBadNetwork ./clients/go
	$(MAKE) fuzz mutants
	$(MAKE) recovery SEED=$(SEED) RUNS=1000
	$(MAKE) switches SEED=$(SEED) RUNS=500

.PHONY: endurance
endurance: ## Run a churning load for 90 minutes, and check that nothing grows: make endurance DURATION=3h
	@cd "$(ROOT)" && $(AS_BUILT) go run ./tools/system/endurance $(if $(DURATION),-duration $(DURATION))

# The values of memory.limit to test, in MiB.
LIMITS ?= 256 1024
# The shards and reactors of each broker, such as 4x2. By default, a broker has one of each.
THREADS ?= 1x1

.PHONY: memory-limit
memory-limit: ## Overload each use of a broker's memory tenfold, under a watchdog: make memory-limit LIMITS=256 ONLY=together
	@cd "$(ROOT)" && $(AS_BUILT) MEMORY_LIMITS="$(LIMITS)" MEMORY_THREADS="$(THREADS)" \
		$(GO_TEST) -count=1 -v -timeout 3h -run 'TestMemoryLimit//$(ONLY)' ./tools/system/abuse/memory

.PHONY: cost
cost: ## Count what each kind of client costs a simulated broker and its other clients: make cost ONLY=worker
	@cd "$(ROOT)" && go run ./tools/sim/cost/instrument bin/cost && \
		go run -overlay bin/cost/overlay.json ./tools/sim/cost -kinds '$(ONLY)'

.PHONY: sim-reference
sim-reference: ## Check that three simulated nodes with 32 CPUs acknowledge 10 million messages a second; needs 7 GB
	@cd "$(ROOT)" && go run ./tools/sim -reference

##@ Upgrades and recovery

.PHONY: upgrade-check
upgrade-check: ## Migrate the data of each earlier release, and roll back to the previous one
	@cd "$(ROOT)" && $(AS_BUILT) $(GO_TEST) -count=1 -parallel 5 -timeout 20m ./tools/release/upgrade -releases releases.txt

.PHONY: upgrade-cluster
upgrade-cluster: ## Upgrade and roll back clusters under load, while nodes are killed and cut off: make upgrade-cluster SEED=7
	@echo "make upgrade-cluster SEED=$(SEED) repeats these faults"
	@cd "$(ROOT)" && $(AS_BUILT) $(GO_TEST) -count=1 -timeout 40m -run TestClusterUpgrade ./tools/release/upgrade -releases releases.txt -cluster-seed $(SEED)

.PHONY: recovery
recovery: ## Recover generated histories by restart, backup, mirror, failback, bucket and upgrade: make recovery RUNS=1000 SEED=0
	@cd "$(ROOT)" && $(AS_BUILT) go run ./tools/system/recovery $(if $(RUNS),-runs $(RUNS) -seed $(SEED))

.PHONY: switches
switches: ## Run generated switches between two sites, and check every message against a ledger: make switches RUNS=500 SEED=0
	@cd "$(ROOT)" && $(AS_BUILT) go run ./tools/system/switches $(if $(RUNS),-runs $(RUNS) -seed $(SEED))

# Where SeaweedFS and rclone are kept between runs.
SEAWEEDFS ?= $(ROOT)/bin/seaweedfs

.PHONY: remote
remote: ## Test tiered storage against SeaweedFS and rclone, two real S3 servers; needs micromamba
	@[ -x "$(SEAWEEDFS)/bin/weed" ] && [ -x "$(SEAWEEDFS)/bin/rclone" ] || \
		micromamba create -y -q -p "$(SEAWEEDFS)" -c conda-forge seaweedfs rclone >/dev/null
	@cd "$(ROOT)" && $(AS_BUILT) PULSEMQ_WEED="$(abspath $(SEAWEEDFS))/bin/weed" \
		PULSEMQ_RCLONE="$(abspath $(SEAWEEDFS))/bin/rclone" $(GO_TEST) -count=1 -p 1 -parallel 4 -run '$(ONLY)' ./tools/system/remote ./tools/system/tiering

##@ SDKs, the console and Kafka's clients

.PHONY: tutorial-check
tutorial-check: ## Follow the first-worker tutorial in every language
	@cd "$(ROOT)" && $(AS_BUILT) TUTORIAL_LANGUAGES=python,java,node $(GO_TEST) -count=1 ./examples

.PHONY: sdk-installs
sdk-installs: ## Package each SDK, install it into an empty project and run its quick start: make sdk-installs ONLY=node
	@[ "$(ONLY)" = go ] || "$(ROOT)/deploy/release" $(or $(subst spring,java,$(filter-out go,$(ONLY))),python node java rust dotnet)
	@"$(ROOT)/clients/check-installs" $(ONLY)

.PHONY: testcontainers
testcontainers: image ## Rebuild the image pulsemq, replacing that tag, and run the Testcontainers examples and Spring's Docker tests: make testcontainers ONLY=python
	@"$(ROOT)/clients/check-containers" $(ONLY)

.PHONY: console-check
console-check: ## Lint the web console and test it in Chromium
	@cd "$(ROOT)/admin/console" && npm ci --prefer-offline --silent && npm run --silent check && npm test

# Where Kafka and its clients are kept between runs.
KAFKA_CLIENTS ?= $(ROOT)/bin/kafka

.PHONY: kafka
kafka: ## Run Kafka's clients, tools, Streams and Connect against a broker: make kafka ONLY=Smoke/sarama
	@"$(ROOT)/tools/system/kafka/install" "$(KAFKA_CLIENTS)"
	@cd "$(ROOT)/tools/system/kafka" && $(AS_BUILT) KAFKA_CLIENTS="$(abspath $(KAFKA_CLIENTS))" $(GO_TEST) -count 1 -timeout 45m -run '$(ONLY)' .

.PHONY: kafka-check
kafka-check: ## Run a part of franz-go's own tests against a broker, reads from the bucket, and a migration and ACL comparison with a real Kafka
	@"$(ROOT)/tools/system/kafka/install" "$(KAFKA_CLIENTS)" java
	@cd "$(ROOT)/tools/system/kafka" && $(AS_BUILT) KAFKA_CLIENTS="$(abspath $(KAFKA_CLIENTS))" $(GO_TEST) -count 1 -run 'SuiteOfFranzGo|MigrationFromKafka|OffloadedRecords|ACLDecisions' .

.PHONY: kafka-differences
kafka-differences: ## Run the same client scenarios on three nodes of PulseMQ and of Kafka: make kafka-differences ONLY=PulseMQ/node-down
	@"$(ROOT)/tools/system/kafka/install" "$(KAFKA_CLIENTS)" java
	@cd "$(ROOT)/tools/system/kafka" && $(AS_BUILT) KAFKA_CLIENTS="$(abspath $(KAFKA_CLIENTS))" $(GO_TEST) -count 1 -timeout 20m -run 'TestDifferences/$(ONLY)' . -differences

.PHONY: kafka-suites
kafka-suites: build ## Run franz-go's and librdkafka's own tests against a broker: make kafka-suites ONLY=Librdkafka/0030
	@"$(ROOT)/tools/system/kafka/install" "$(KAFKA_CLIENTS)" java librdkafka
	@cd "$(ROOT)/tools/system/kafka" && go mod download && KAFKA_CLIENTS="$(abspath $(KAFKA_CLIENTS))" PULSEMQ_BIN="$(ROOT)/bin/pulsemq" \
		$(GO_TEST) -exec ./isolated -count 1 -timeout 3h -parallel 6 -run 'SuiteOf$(ONLY)' . -suites

##@ Packaging

.PHONY: install-check
install-check: ## Install the programs and the Go SDK with go install and go get, and use them
	@cd "$(ROOT)" && $(AS_BUILT) $(GO_TEST) -count=1 -timeout 30m ./tools/repo/check/install

.PHONY: deploy-check
deploy-check: ## Test the image, packages, systemd unit, chart and alert rules: make deploy-check ONLY=chart
	@"$(ROOT)/deploy/check" $(ONLY)

.PHONY: kubernetes-check
kubernetes-check: ## Run the chart on a real Kubernetes, in a container; needs root: make kubernetes-check ONLY=upgrade
	@"$(ROOT)/deploy/test/kubernetes" $(ONLY)

.PHONY: systemd-check
systemd-check: ## Run the deb and the rpm under systemd, in a container; needs root
	@"$(ROOT)/deploy/test/systemd"

.PHONY: docker-check
docker-check: ## Follow the README and the manual on Docker, and test the image there: make docker-check ONLY=cluster
	@"$(ROOT)/deploy/test/docker" $(ONLY)

.PHONY: docker-faults
docker-faults: ## Run Kafka's verifiable clients while three containers are killed, paused, disconnected and upgraded: make docker-faults FAULTS=100 SEED=1
	@"$(ROOT)/tools/system/kafka/install" "$(KAFKA_CLIENTS)" java
	@cd "$(ROOT)" && $(AS_BUILT) go run ./tools/system/verifiers -clients "$(abspath $(KAFKA_CLIENTS))" $(if $(FAULTS),-faults $(FAULTS)) -seed $(SEED)

.PHONY: release-check
release-check: ## Install everything in bin/release as a user would, run the quick starts, and upload to mock registries; needs root
	@"$(ROOT)/deploy/test/release"
	@"$(ROOT)/clients/check-installs"
	@cd "$(ROOT)" && $(AS_BUILT) $(GO_TEST) -count=1 -exec 'unshare --net' ./tools/release/publish -release "$(ROOT)/bin/release"

##@ Comparisons with other brokers

.PHONY: bench-peers
bench-peers: build ## Compare PulseMQ with other brokers: make bench-peers RUNS=3 DIR=/mnt/nvme OUT=results
	@$(call PEERS_RUN,) $(if $(CONTESTS),-contests $(CONTESTS)) $(if $(PEERS),-peers $(PEERS)) $(if $(KAFKA),-clients "$(KAFKA)")

.PHONY: bench-kafka
bench-kafka: build ## Compare PulseMQ with Kafka, using Kafka's own load generators: make bench-kafka RUNS=3 DIR=/mnt/nvme
	@"$(ROOT)/tools/system/kafka/install" "$(KAFKA_CLIENTS)" java librdkafka
	@$(call PEERS_RUN,kafka) -clients "$(KAFKA_CLIENTS)"

.PHONY: bench-transactions
bench-transactions: build ## Compare transactions with plain sends and with Kafka: make bench-transactions RUNS=9 DIR=/mnt/nvme
	@"$(ROOT)/tools/system/kafka/install" "$(KAFKA_CLIENTS)" java
	@$(call PEERS_RUN,transactions) -clients "$(KAFKA_CLIENTS)"
