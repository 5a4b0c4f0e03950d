// Verifiers runs Kafka's verifiable producer, consumer and share consumer against three Docker containers, while it
// injects faults and upgrades the nodes. See README.md.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

const (
	topic      = "verified"
	partitions = 6
	nodes      = 3
	// recoveryLimit bounds every wait. It is the producer's default delivery.timeout.ms.
	recoveryLimit = 2 * time.Minute
)

var (
	faultCount = flag.Int("faults", 20, "number of faults, in addition to the upgrade")
	seed       = flag.Uint64("seed", 1, "seed that selects the faults")
	clientsDir = flag.String("clients", "bin/kafka", "`directory` that was passed to tools/system/kafka/install")
	logsDir    = flag.String("logs", "bin/verifiers", "`directory` for the output of the nodes and clients")
	subnet     = flag.String("subnet", "10.213.95", "first three bytes of an unused IPv4 subnet for the containers")
)

func main() {
	flag.Parse()
	process.Main("verifiers", verify)
}

// A run is a cluster, its clients, and the statistics of the faults so far.
type run struct {
	cluster *cluster
	history *history

	kinds           map[kind]int
	failovers       int // faults during which a leader or the controller changed
	longestRecovery time.Duration
}

func verify(ctx context.Context) (err error) {
	if *faultCount < 1 {
		return fmt.Errorf("-faults is %d, but must be at least 1", *faultCount)
	}
	logs, err := filepath.Abs(filepath.Join(*logsDir, time.Now().Format("20060102-150405")))
	if err != nil {
		return err
	}
	if err := os.MkdirAll(logs, 0o750); err != nil {
		return err
	}
	fmt.Printf("make docker-faults FAULTS=%d SEED=%d repeats these faults. The logs are in %s.\n", *faultCount, *seed, logs)

	box, err := newSandbox(ctx, logs)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(cmp.Or(context.Cause(ctx), err), box.close()) }()
	r := &run{history: newHistory(), kinds: map[kind]int{}}
	if r.cluster, err = startCluster(ctx, box); err != nil {
		return fmt.Errorf("start the cluster: %w", err)
	}
	if err := startClients(ctx, box, r.history); err != nil {
		return fmt.Errorf("start the clients: %w", err)
	}
	if err := r.awaitProgress(ctx); err != nil {
		return fmt.Errorf("before the first fault: %w", err)
	}
	if err := r.cluster.awaitHealth(ctx); err != nil {
		return err
	}
	for i, s := range plan(*seed, *faultCount) {
		fmt.Printf("%s %3d %v: ", time.Now().UTC().Format(time.TimeOnly), i+1, s)
		if err := r.step(ctx, s); err != nil {
			return fmt.Errorf("step %d: %w", i+1, err)
		}
	}
	if err := r.checkMessages(ctx); err != nil {
		return err
	}
	r.report()
	return nil
}

// step injects a fault into a healthy cluster, and waits for the clients and the cluster to recover.
func (r *run) step(ctx context.Context, s step) error {
	before := r.cluster.state
	node := before.roles[s.target]
	if s.kind != finalize && s.target != numbered(node) {
		fmt.Printf("node %d, ", node)
	}
	if err := r.inject(ctx, s, node); err != nil {
		return err
	}
	ended := time.Now()
	if err := r.awaitProgress(ctx); err != nil {
		return err
	}
	recovery := time.Since(ended)
	if err := r.cluster.awaitHealth(ctx); err != nil {
		return err
	}
	if after := r.cluster.state; after.epochs != before.epochs || after.roles[controller] != before.roles[controller] {
		r.failovers++
		fmt.Print("leaders changed, ")
	}
	r.kinds[s.kind]++
	r.longestRecovery = max(r.longestRecovery, recovery)
	fmt.Printf("recovered in %.1fs\n", recovery.Seconds())
	return nil
}

// awaitProgress waits until every client has finished, on every partition, a message that none of them has seen yet.
func (r *run) awaitProgress(ctx context.Context) error {
	ends := r.history.ends()
	return process.Poll(ctx, recoveryLimit, func() error { return r.history.checkProgress(ends) })
}

// checkMessages stops the producer, lets the consumers finish, and compares the history with the stored messages.
func (r *run) checkMessages(ctx context.Context) error {
	r.history.expectProducerExit()
	if _, err := docker(ctx, "stop", "--time=60", prefix+producer); err != nil {
		return err
	}
	if err := process.Poll(ctx, recoveryLimit, r.history.checkDelivered); err != nil {
		return err
	}
	stored, err := query[message](ctx, "consume", topic)
	if err != nil {
		return err
	}
	return r.history.checkStored(stored)
}

func (r *run) report() {
	for _, k := range slices.Sorted(maps.Keys(r.kinds)) {
		fmt.Printf("%-10s %d\n", k, r.kinds[k])
	}
	fmt.Printf("Leaders changed in %d steps. The longest recovery took %.1fs.\n", r.failovers, r.longestRecovery.Seconds())
	fmt.Println(r.history.summary())
}
