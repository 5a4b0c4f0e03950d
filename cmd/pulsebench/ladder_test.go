package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// runLadder runs ladder or soak against a real broker. Flags in args override the usual ones.
func runLadder(t *testing.T, args ...string) (code int, ladder report.Ladder, stderr string) {
	if runtime.GOOS != "linux" {
		t.Skip("processes and disks are measured on Linux only")
	}
	t.Parallel()
	dir := t.TempDir()
	code, stdout, stderr := call(t, slices.Insert(args, 1, "--program", processtest.Broker(t), "--dir", dir, "--json", "-",
		"--step-duration", "200ms", "--warmup", "0s",
		"--set", "storage.journal-size=16MiB", "--set", "storage.journal-file-size=4MiB")...)
	if strings.Contains(stderr, "direct I/O: invalid argument") {
		t.Skip("this file system has no direct I/O")
	}
	if err := json.Unmarshal([]byte(stdout), &ladder); err != nil {
		t.Fatalf("exit code %d, %v: %s", code, err, stderr)
	}
	empty(t, dir)
	return code, ladder, stderr
}

func TestLadderEndsAtARateThatCannotBeSustained(t *testing.T) {
	picture := filepath.Join(t.TempDir(), "ladder.svg")
	code, ladder, stderr := runLadder(t, "ladder", "--rates", "999999999,1000000000", "--svg", picture)
	if code != exitOK || len(ladder.Steps) != 1 || !strings.Contains(stderr, "achieved only") {
		t.Fatalf("exit code %d after %d steps: %s", code, len(ladder.Steps), stderr)
	}
	step := ladder.Steps[0]
	if step.Broker.Latency == nil || step.NoOp.Latency == nil || step.Disk == nil || step.Stored == 0 ||
		step.Broker.BrokerResources.Resident == 0 || !step.Broker.Verified.Clean() {
		t.Errorf("the step is incomplete: %+v", step)
	}
	if chart, err := os.ReadFile(picture); err != nil || !strings.Contains(string(chart), "no-op server") {
		t.Errorf("the chart lacks the baseline: %v", err)
	}
}

func TestLadderReportsBothServersWarmupsSeparately(t *testing.T) {
	code, ladder, stderr := runLadder(t, "ladder", "--rates", "10,10,20", "--warmup", "50ms")
	if code != exitOK || !strings.Contains(stderr, "broker warmup") {
		t.Fatalf("exit code %d, want 0 and a line for the warmup: %s", code, stderr)
	}
	// A busy machine may end the ladder after any step.
	for i, step := range ladder.Steps {
		for _, warmup := range []*report.Result{step.BrokerWarmup, step.NoOpWarmup} {
			if repeated := i == 1; (warmup == nil) != repeated {
				t.Errorf("step %d has the warmup %+v, want one only at a new rate", i+1, warmup)
			} else if !repeated && warmup.Workload.Rate != step.Offered {
				t.Errorf("step %d warmed up at %v records/s, want %v", i+1, warmup.Workload.Rate, step.Offered)
			}
		}
	}
}

func TestSoakFailsAtARateThatCannotBeSustained(t *testing.T) {
	code, soak, stderr := runLadder(t, "soak", "--rate", "1000000000", "--steps", "3")
	if code != exitFailure || len(soak.Steps) != 1 || !strings.Contains(stderr, "step 1 achieved only") {
		t.Errorf("exit code %d after %d steps: %s", code, len(soak.Steps), stderr)
	}
}
