package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"
)

const (
	// iggyLogin is the time allowed for hashing one producer's password, which blocks a server
	// shard.
	iggyLogin = 25 * time.Millisecond

	// iggyPinnedMax is the most producers that start and finish at about the same time without
	// balancing.
	iggyPinnedMax = 4

	// iggySinglesMin messages per balanced producer last until all producers have started.
	// iggy-bench fails if no messages are left for one of them.
	iggySinglesMin = 1500

	// iggyForesight is how far ahead a measured rate is extrapolated. The rate drops once the page
	// cache is full.
	iggyForesight = 10 * time.Second

	// iggySegmentSlack allows for segments that exceed their size by one batch. Without it,
	// retention would keep one segment fewer than the other brokers do.
	iggySegmentSlack = 64 << 20
)

// iggy is Apache Iggy with its default durability, driven by its own iggy-bench over TCP.
type iggy struct {
	selfChecked
	programs string // absolute path of the directory with iggy-server and iggy-bench

	dir, address, password string
	server                 *server
	rate                   float64 // messages a second in the last call of iggy-bench
	stored                 int64   // the server's message count after that call
}

func (g *iggy) Start(ctx context.Context, dir string) error {
	addresses, err := freeAddresses(1)
	if err != nil {
		return err
	}
	g.dir, g.address, g.password = dir, addresses[0], rand.Text()
	command := exec.Command(filepath.Join(g.programs, "iggy-server"))
	// Ignore the caller's environment and any configuration file.
	command.Dir = dir
	command.Env = []string{"IGGY_ENV_PATH=" + os.DevNull, "IGGY_SYSTEM_PATH=data",
		"IGGY_ROOT_USERNAME=peers", "IGGY_ROOT_PASSWORD=" + g.password,
		"IGGY_TCP_ADDRESS=" + g.address, "IGGY_HTTP_ENABLED=false", "IGGY_QUIC_ENABLED=false",
		"IGGY_WEBSOCKET_ENABLED=false", "IGGY_CLUSTER_ENABLED=false",
		"IGGY_TELEMETRY_ENABLED=false", "IGGY_DATA_MAINTENANCE_MESSAGES_INTERVAL=1s"}
	g.server, err = startCommand(ctx, command)
	return err
}

// Publish converts a duration to a message count, because iggy-bench accepts only a count. A long
// run is split into several calls, each for half of the remaining time, and reports the latencies
// of the longest call.
func (g *iggy) Publish(ctx context.Context, w Workload) (sum Outcome, _ error) {
	if w.Records > 0 {
		return g.send(ctx, w, w.Records)
	}
	if g.rate == 0 {
		g.rate = min(1e4*float64(w.BatchRecords), 1e6) // a guess that sizes the first call
	}
	var longest time.Duration
	for left := w.Duration; left > min(w.Duration/2, iggyForesight); left = w.Duration - sum.Took {
		if left > iggyForesight {
			left = max(min(left/2, 4*sum.Took), iggyForesight)
		}
		o, err := g.send(ctx, w, int64(g.rate*left.Seconds()))
		if err != nil {
			return Outcome{}, err
		}
		sum.Acked, sum.Took = sum.Acked+o.Acked, sum.Took+o.Took
		sum.BySecond, sum.Version = append(sum.BySecond, o.BySecond...), o.Version
		if o.Took > longest {
			longest, sum.P50, sum.P99, sum.P999 = o.Took, o.P50, o.P99, o.P999
		}
	}
	return sum, nil
}

// send is one call of iggy-bench.
func (g *iggy) send(ctx context.Context, w Workload, records int64) (Outcome, error) {
	command := exec.CommandContext(ctx, filepath.Join(g.programs, "iggy-bench"),
		g.arguments(w, records)...)
	command.Dir, command.Env = g.dir, []string{"RUST_LOG=warn"}
	defer os.RemoveAll(filepath.Join(g.dir, "reports"))
	said, err := command.CombinedOutput()
	reports, _ := filepath.Glob(filepath.Join(g.dir, "reports", "*", "report.json"))
	if err != nil || len(reports) != 1 {
		return Outcome{}, fmt.Errorf("iggy-bench wrote %d reports (%v):\n%s", len(reports), err,
			said)
	}
	text, err := os.ReadFile(reports[0])
	if err != nil {
		return Outcome{}, err
	}
	o, stored, err := parseIggyReport(text, iggyBalanced(w))
	if err == nil && w.RetentionBytes == 0 { // the count covers only retained messages
		grown := stored - g.stored
		if w.BatchRecords == 1 { // messages sent during authentication are not reported
			grown = min(grown, o.Acked)
		}
		err = o.counts(grown)
	}
	g.rate, g.stored = o.PerSecond(), stored
	return o, err
}

// iggyBalanced reports whether producers share all partitions and one message count, so that they
// finish together. Otherwise, each has its own partition and count.
func iggyBalanced(w Workload) bool {
	return w.Partitions != w.Connections || w.Connections > iggyPinnedMax
}

// warmsItself reports whether the time allowed for authentication also serves as the warmup.
func (g *iggy) warmsItself(w Workload) bool { return w.BatchRecords == 1 && iggyBalanced(w) }

func (g *iggy) arguments(w Workload, records int64) []string {
	batches := max(records/int64(w.Connections*w.BatchRecords), 2) // of each producer
	if g.warmsItself(w) {
		batches = max(batches, iggySinglesMin)
	}
	list := []string{"--username", "peers", "--password", g.password, "--reuse-streams",
		"--message-size", strconv.Itoa(w.RecordBytes),
		"--messages-per-batch", strconv.Itoa(w.BatchRecords),
		"--message-batches", fmt.Sprint(batches),
		"--sampling-time", "1s", "--moving-average-window", "1"}
	if w.BatchRecords == 1 { // otherwise the first requests would wait for other producers' logins
		list = append(list, "--warmup-time",
			fmt.Sprint(int64(w.Connections)*iggyLogin.Milliseconds(), "ms"))
	}
	topicPartitions := 1
	if !iggyBalanced(w) {
		list = append(list, "pinned-producer")
	} else {
		topicPartitions = w.Partitions
		list = append(list, "balanced-producer", "--partitions", strconv.Itoa(w.Partitions))
	}
	if w.RetentionBytes > 0 {
		list = append(list, "--max-topic-size",
			fmt.Sprint(int64(topicPartitions)*(w.RetentionBytes+iggySegmentSlack), "B"))
	}
	return append(list, "--producers", strconv.Itoa(w.Connections),
		"tcp", "--server-address", g.address, "--nodelay",
		"output", "--output-dir", "reports", "--identifier", "peers")
}

func (g *iggy) Stop() error { return g.server.kill() }
