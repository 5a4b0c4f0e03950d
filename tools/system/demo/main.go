// Demo starts a temporary broker, sends it a million messages, verifies them and prints the
// throughput (make demo). With -failover it kills a cluster node under load (make demo-cluster).
// With -cluster it runs a three-node cluster to experiment with (make cluster).
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

const (
	messagesDefault = 1_000_000
	messageBytes    = 256
	partitions      = 8

	// interruptWait is how long pulsebench gets to exit after an interrupt.
	interruptWait = 5 * time.Second
)

func main() {
	bin := flag.String("bin", "bin", "`directory` with pulsemq and pulsebench")
	messages := flag.Int("messages", messagesDefault, "number of messages to send")
	failover := flag.Bool("failover", false, "kill a cluster node while producing")
	dir := flag.String("cluster", "", "run three nodes with their data in this `directory`")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM,
		syscall.SIGHUP)
	var err error
	switch {
	case *failover:
		err = demoFailover(ctx, os.Stdout, *bin)
	case *dir != "":
		var c *process.Cluster
		if c, err = localCluster(*bin, *dir); err == nil {
			err = serveCluster(ctx, os.Stdout, *bin, c)
		}
	default:
		err = demo(ctx, os.Stdout, *bin, *messages)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

// demo runs everything, and cleans up whatever happens.
func demo(ctx context.Context, out io.Writer, bin string, messages int) (err error) {
	dir, err := os.MkdirTemp("", "pulsemq-demo-")
	if err != nil {
		return err
	}
	defer func() {
		if removeErr := os.RemoveAll(dir); removeErr != nil {
			err = errors.Join(err, removeErr)
		}
	}()
	b, err := startBroker(ctx, filepath.Join(bin, "pulsemq"), dir)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "Sending %d messages of %d bytes to a temporary broker...\n", messages,
		messageBytes)
	moved, moveErr := move(ctx, bin, dir, b, messages)
	stopErr := b.Terminate()
	if err := errors.Join(moveErr, stopErr); err != nil {
		return err
	}
	moved.printSummary(out)
	return nil
}

// result is what the demo reads of pulsebench's JSON.
type result struct {
	RecordsPerSecond   float64 `json:"records_per_second"`
	MegabytesPerSecond float64 `json:"megabytes_per_second"`
	Records            int     `json:"records"`
	Latency            struct {
		P50 float64 `json:"p50"`
		P99 float64 `json:"p99"`
	} `json:"latency_ms"`
	ReadBack struct {
		Records          int     `json:"records"`
		RecordsPerSecond float64 `json:"records_per_second"`
	} `json:"read_back"`
}

// move sends and verifies the messages with pulsebench. Its report is shown only if it fails.
func move(ctx context.Context, bin, dir string, b *broker, messages int) (*result, error) {
	file := filepath.Join(dir, "result.json")
	bench := exec.CommandContext(ctx, filepath.Join(bin, "pulsebench"), "produce", "--brokers",
		b.Address, "--topic", "demo",
		"--partitions", strconv.Itoa(partitions), "--durability", "sync", "--record-size",
		strconv.Itoa(messageBytes),
		"--records", strconv.Itoa(messages), "--data-dir", b.data, "--json", file)
	var report bytes.Buffer
	bench.Stdout, bench.Stderr = &report, os.Stderr
	bench.Cancel = func() error { return bench.Process.Signal(os.Interrupt) }
	bench.WaitDelay = interruptWait
	if err := bench.Run(); err != nil {
		if ctx.Err() != nil {
			return nil, errors.New("interrupted")
		}
		return nil, fmt.Errorf("pulsebench: %w\n%s", err, &report)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	r := new(result)
	if err := json.Unmarshal(text, r); err != nil {
		return nil, fmt.Errorf("parse the pulsebench result: %w", err)
	}
	if r.Records < messages || r.ReadBack.Records < messages {
		return nil, fmt.Errorf("%d messages were stored and %d read back, expected %d", r.Records,
			r.ReadBack.Records, messages)
	}
	return r, nil
}

// printSummary prints the result and suggests next steps.
func (r *result) printSummary(out io.Writer) {
	fmt.Fprintf(out, `
%d messages were stored and verified: none lost, duplicated or out of order.
  produce   %.0f messages/s (%.0f MB/s), with an fsync before every acknowledgment
  latency   p50 %.1f ms, p99 %.1f ms per batch of 1,000 at full load
  consume   %.0f messages/s
The load was prebuilt batches over raw sockets. The broker and its data have been removed.

Next steps:
  make run                start a broker on 127.0.0.1:9090 with its data in ./data
  bin/pulsectl --help     manage topics, and send and receive messages
  bin/pulsebench --help   measure other workloads
  docs/README.md          read the manual
`, r.Records, r.RecordsPerSecond, r.MegabytesPerSecond, r.Latency.P50, r.Latency.P99,
		r.ReadBack.RecordsPerSecond)
}
