package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/bench/report"
)

func read(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	check(t, err)
	return string(text)
}

func write(t *testing.T, file, text string) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(file), 0o777))
	check(t, os.WriteFile(file, []byte(text), 0o666))
}

// copyDocuments copies the real documents, so that the tests also check their markers.
func copyDocuments(t *testing.T) (root string) {
	root = t.TempDir()
	for _, name := range []string{readme, performance, benchReadme} {
		write(t, filepath.Join(root, name), read(t, "../..", name))
	}
	return root
}

// writeResults writes results for every published figure, except those whose row contains missing.
func writeResults(t *testing.T, missing string) (dir string) {
	env := report.Environment{CPUModel: "Test CPU", Cores: 2, Version: "1.0", DiskDriver: "uring",
		Steal: &report.StealCounts{Discarded: 1}}
	million := report.Comparison{Environment: env, Runs: 3, Duration: 10}
	for what, value := range map[string]float64{figureRate: 1e6, "p50": 1.5, "p99": 2.5, "p99.9": 3.5} {
		million.Row("million-bulk").Record(what, "", value)
	}
	table := report.Comparison{Environment: env, Runs: 3, Duration: 2}
	for _, row := range strings.Fields("batch-sync one-sync fetch-sdk queue cluster-batch cluster-single cluster-one tls") {
		for _, what := range []string{"broker", "p50", "p99", rawSync,
			"broker and client", "records that may be kept", "catching up", "factor 3", "factor 1 on the same nodes",
			"batches of 1000, of plain", "single messages, of plain"} {
			table.Row(row).Record(what, "", 0.2)
		}
	}
	table.Row("queue").RecordWarmup("", 1, nil)
	peers := report.Comparison{Environment: env}
	for row, rates := range map[string][]float64{"singles: sync, 128 partitions": {900}, "singles: nats, 8 streams": {100},
		"singles: nats, 128 streams": {400, 500, 600}, "singles: nats-always, 8 streams": {50},
		"clients: sync, 4 partitions": {2e6, 1234567, 1e6}, "clients: kafka, 4 partitions": {700},
		"clients: kafka-flush, 4 partitions": {70}} {
		peers.Row(row).Add(figureRate, "", rates)
	}
	peers.Row("clients: kafka, 4 partitions").Notes = []string{"Apache Kafka 4.0"}
	peers.Row("singles: nats, 128 streams").Notes = []string{"NATS 2.0"}
	dir = t.TempDir()
	check(t, os.Mkdir(filepath.Join(dir, "million"), 0o777))
	check(t, os.Mkdir(filepath.Join(dir, "latency"), 0o777))
	for name, c := range map[string]*report.Comparison{"table.json": &table, "latency/table.json": &table,
		"million/table.json": &million, "peers.json": &peers} {
		c.Rows = slices.DeleteFunc(c.Rows, func(r report.Row) bool { return strings.Contains(r.Name, missing) })
		check(t, report.WriteFile(filepath.Join(dir, name), c.WriteJSON))
	}
	return dir
}

func TestPublishFillsTheBlocks(t *testing.T) {
	root, dir := copyDocuments(t), writeResults(t, "nothing")
	check(t, publish(root, dir))
	front, page := read(t, root, readme), read(t, root, performance)
	wantIn(t, front, "| Go SDK, one producer, 4 partitions | 1,230,000 messages/s |", "| p50 0.2 ms, p99 0.2 ms |", "2 cores (Test CPU)")
	wantIn(t, front, "steady state", "uses io_uring",
		"|---|\n| **1,000,000 messages/s** in prebuilt batches of 1,000, 128 partitions | p50 1.5 ms, p99 2.5 ms |")
	wantIn(t, page, "Apache Kafka 4.0", "NATS 2.0", "**Disk driver:** io_uring", "| 1,000,000 | 1.5 | 2.5 | 3.5 |",
		"| Three replicas | 0.2 | 0.2 | too few samples |",
		"| Batches of 1,000 | 20% (20% to 20%) |",
		"| PulseMQ | yes | 1,230,000 (1,000,000 to 2,000,000) |",
		"| JetStream, default settings | no | 128 streams | 500 (400 to 600) |")
	check(t, publish(root, dir))
	if read(t, root, readme) != front || read(t, root, performance) != page {
		t.Error("publishing the same results again changed the documents")
	}
}

func TestEachPartStatesItsSetupOnce(t *testing.T) {
	root := copyDocuments(t)
	_, before, found := strings.Cut(read(t, root, performance), "\n## Longer benchmarks\n")
	if !found {
		t.Fatalf("%s has no longer benchmarks", performance)
	}
	check(t, publish(root, writeResults(t, "nothing")))
	first := read(t, root, performance)
	if !strings.HasSuffix(first, before) {
		t.Error("the longer benchmarks were changed without their reports")
	}
	for _, text := range []string{"Test CPU", "PulseMQ 1.0", "1,230,000 (1,000,000 to 2,000,000)",
		"3 per figure. Timed runs last 2 to 10 s.\nRuns with over 10% CPU steal time: 4 discarded"} {
		if n := strings.Count(first, text); n != 1 {
			t.Errorf("%q appears %d times, want once", text, n)
		}
	}
}

func TestSecondSetupNeedsAllOfItsReports(t *testing.T) {
	env, part := report.Environment{CPUModel: "Other CPU"}, parts[1]
	r := results{found: make(map[string]*report.Comparison)}
	for _, b := range part[1:] {
		r.covered = r.coveredBySetup(part)
		wantIn(t, r.measuredApart(env), "Other CPU")
		r.found[b.reports] = &report.Comparison{Environment: env}
	}
	root, documents := copyDocuments(t), make(map[string]string)
	check(t, r.writePart(documents, root, part[:1]))
	wantIn(t, documents[filepath.Join(root, performance)], "**Machine:** Other CPU")
	if note := r.measuredApart(env); note != "" {
		t.Errorf("a table repeats its setup: %s", note)
	}
}

func TestLoadThatFellBehindHasNoLatency(t *testing.T) {
	c := report.Comparison{}
	c.Row(rowOffered).Record(figureRate, "", 1000)
	for _, what := range []string{figureRate, "p50", "p99"} {
		c.Row("million-bulk").Record(what, "", 900)
	}
	for name, value := range map[string]float64{rowWarm: 1000, "warm, p50": 2, "warm, p99": 4, "cold, p50": 20, "cold, p99": 40,
		"warm, p99.9": 8, rowSmallPeak: 2500} {
		c.Row(name).Record("uring", "", value)
		c.Row(name).Record("posix", "", value/2)
	}
	root, dir := copyDocuments(t), writeResults(t, "nothing")
	check(t, report.WriteFile(filepath.Join(dir, "drivers.json"), c.WriteJSON))
	check(t, report.WriteFile(filepath.Join(dir, "million/table.json"), c.WriteJSON))
	check(t, publish(root, dir))
	wantIn(t, read(t, root, readme), "| fell behind at 900 messages/s |")
	wantIn(t, read(t, root, performance), "| 900 | fell behind | fell behind | fell behind |")
	wantIn(t, read(t, root, performance), "| Cold, p99 (ms) | 40 | 20 |", "| Warm, p99 (ms) | 4 | fell behind |",
		"| Cold, p99.9 (ms) | too few samples | too few samples |", "| Warm, p99.9 (ms) | 8 | fell behind |")
}

func TestHeadlineHasBaselinesAndNoLatencyOfASaturatedMachine(t *testing.T) {
	const cpuOnly = "| 600 µs of broker CPU per message | Minimal broker: 300 µs of broker CPU per message |"
	for _, run := range []struct {
		rate, cores float64
		want        string
	}{{2000, 1, "| p50 2 ms, p99 6 ms | Minimal broker: p50 1 ms, p99 3 ms |"}, {2000, 1.8, cpuOnly}, {1000, 1, cpuOnly}} {
		c := report.Comparison{Environment: report.Environment{Cores: 2, Steal: &report.StealCounts{Discarded: 2, Kept: 1}}}
		c.Row(rowOffered).Record(figureRate, "", 2000)
		for i, path := range servicePaths {
			times := float64(i + 1)
			for name, value := range map[string]float64{figureRate: run.rate, figureBusy: run.cores / 2 * times,
				"p50": times, "p99": 3 * times, "p99.9": 5 * times, figureBrokerCPU: 300 * times} {
				c.Row(name).Record(path.name, "", value)
			}
		}
		root, dir := copyDocuments(t), writeResults(t, "nothing")
		check(t, report.WriteFile(filepath.Join(dir, "services.json"), c.WriteJSON))
		check(t, publish(root, dir))
		wantIn(t, read(t, root, readme), run.want, "| One write and fsync: p50 0.2 ms |", "| 1,230,000 messages/s |  |")
		wantIn(t, read(t, root, performance), "2 discarded, 1 kept")
		if run.rate == 2000 {
			wantIn(t, read(t, root, performance), "| Minimal broker | 1 | 3 | 5 | 300 |")
		}
	}
}

func TestSectionsAppearWithTheirResults(t *testing.T) {
	d := newSeries(t, 1).driver
	for i, what := range []string{figureLongest, figureRate, "p50", "p99", figureRepeats} {
		for _, path := range restartPaths {
			d.record(path.name, what, "", float64(i))
		}
		for _, side := range slices.Concat(ourReplicas, kafkaReplicas) {
			d.record(side.name, what, "", float64(i))
		}
	}
	d.record("Java, transaction", nameKafka, "", 7)
	for _, s := range simulations {
		wantIn(t, fmt.Sprint(s.record(d, "no tests to run")), "doesn't match")
		check(t, s.record(d, "5000 messages/s, mean latency 1ms\nwrites 530 MB/s with a p99 of 500µs\n"+
			"16 shards, 0 idle: 1.50 million messages per second, p99 2ms and p99.9 3ms"))
	}
	for name, want := range map[string][]string{
		"restart":      {"## During a rolling restart", "| Kafka, franz-go | 0 | 3 | 4 |"},
		"replicas":     {"## Kafka with three replicas", "| PulseMQ | On disk on at least two nodes | 1 |\n"},
		"simulated":    {"Simulated p99", "| 5,000 |  |  |", "| 1,500,000 | 2 | 3 |", "| 2,000,000 | 0.5 | too few samples |"},
		"transactions": {"| Java, transaction |  |  | 7 |"},
	} {
		root, dir := copyDocuments(t), t.TempDir()
		check(t, report.WriteFile(filepath.Join(dir, name+".json"), d.report.WriteJSON))
		check(t, publish(root, dir))
		wantIn(t, read(t, root, performance)+read(t, root, benchReadme), want...)
	}
}

func TestReportsArePublishedSeparately(t *testing.T) {
	var c report.Comparison
	for _, l := range languages {
		for _, client := range l.clients {
			for _, w := range wideWorkloads {
				c.Row(w.row(l)).Record(client.name, "", 6)
			}
			for _, phase := range phases {
				if client.native() || phase != "work" {
					c.Row(l.name+", "+phase).Record(client.name, "", 7)
				}
			}
		}
	}
	for _, nodes := range queueNodes {
		for _, workload := range queueWorkloads {
			c.Row(queueRow(nodes, workload)).Record(namePulseMQ, "", 8)
			c.Row(queueRow(nodes, workload)).Record(nameRabbitMQ, "", 9)
		}
	}
	root := copyDocuments(t)
	for _, name := range []string{"sdks.json", "wide.json", "rabbitmq.json"} {
		dir := t.TempDir()
		wantIn(t, fmt.Sprint(publish(root, dir)), "has no results")
		check(t, report.WriteFile(filepath.Join(dir, name), c.WriteJSON))
		check(t, publish(root, dir))
	}
	wantIn(t, read(t, root, performance), "| C# | PulseMQ | 7 | 7 | 7 |", "| 7 | 7 |  |")
	wantIn(t, read(t, root, performance), "| 3 | "+queueDrain+" | 8 | 9 |")
	wantIn(t, read(t, root, performance), "| C# | PulseMQ | 6 | 6 | 6 | 6 |", "batch calls | 6 | 6 |  |  |")
	if read(t, root, readme) != read(t, "../..", readme) {
		t.Errorf("the headline figures of %s were changed without their reports", readme)
	}
}

func TestTheLadderShowsOnlySustainedSteps(t *testing.T) {
	ladder := report.Ladder{Environment: report.Environment{CPUModel: "Other CPU", Cores: 4}}
	for _, offered := range []float64{1000, 7777, 999} {
		broker := &report.Result{Records: 30_000, Seconds: 30, Latency: &report.Latency{P50: 1, P99: 2, P999: 3, Count: 30_000}}
		broker.Workload.BatchRecords, broker.BrokerCPUSeconds = 1, 3
		ladder.Steps = append(ladder.Steps, report.LadderStep{Offered: offered, Seconds: 30, Broker: broker})
	}
	ladder.Steps[2].Broker.Limited = &report.Limit{By: report.LimitedByCPU}
	root, dir := copyDocuments(t), t.TempDir()
	check(t, report.WriteFile(filepath.Join(dir, "ladder.json"), ladder.WriteJSON))
	check(t, publish(root, dir))
	wantIn(t, read(t, root, performance), "|---|\n| 1,000 | 1 | 1 | 2 | 3 | 0.10 |\n\n", "4 cores (Other CPU)")
}

func TestMissingResultChangesNothing(t *testing.T) {
	for _, missing := range []string{"cluster-one", "nats-always", "tls", "million-bulk"} {
		root, dir := copyDocuments(t), writeResults(t, missing)
		if err := publish(root, dir); err == nil || !strings.Contains(err.Error(), missing) {
			t.Errorf("got %v, want an error that names %s", err, missing)
		}
		if read(t, root, readme) != read(t, "../..", readme) {
			t.Errorf("%s was changed although %s is missing", readme, missing)
		}
	}
}

func TestScriptContinuesAfterAFailedSection(t *testing.T) {
	root := t.TempDir()
	write(t, filepath.Join(root, "bench/publish"), read(t, "../publish"))
	write(t, filepath.Join(root, "bin/peers"), `#!/bin/sh
if [ "$1" = publish ]; then echo published *.json; else touch "$1.json"; [ "$1" != sdks ]; fi`)
	check(t, os.Chmod(filepath.Join(root, "bin/peers"), 0o700))
	script := exec.Command("sh", filepath.Join(root, "bench/publish"), "sdks", "wide")
	script.Env = append(os.Environ(), "BUILD=no", "OUT=.")
	out, err := script.CombinedOutput()
	wantIn(t, fmt.Sprint(string(out), err), "published sdks.failed.json wide.json\n", "bench/publish sdks\n", "exit status 1")
}

func TestBlockWithoutEndMarkerIsAnError(t *testing.T) {
	if _, err := replaceBlock("<!-- a: written by bench/publish -->\ntext", "a", ""); err == nil {
		t.Error("want an error")
	}
}
