package main

import (
	"context"
	"flag"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/bench/report"
)

// A simulation is a go command that prints a result for a large host.
type simulation struct {
	name, arguments string
	pattern         string  // matches the rate, and then those of simulatedTails that the command prints
	scale           float64 // converts that rate to messages per second
}

// simulatedTails are the latencies that follow the rate. Only small batches give enough samples for a p99.9.
var simulatedTails = []string{"p99", "p99.9"}

const storageTest = "test ./segment/latencytest -v -run "

var simulations = []simulation{
	{"Three nodes with three replicas: the peak with batches of 1,000", "run ./tools/sim -reference",
		`(\d+) messages/s, mean latency`, 1},
	{"One node's storage engine: small batches, after a jump from 3 to 10 million messages/s",
		storageTest + "TestManyShardsFollowALoadStepLikeOne",
		`16 shards, 0 idle: (\S+) million messages per second, p99 (\S+) and p99\.9 (\S+)`, 1e6},
	{"One node's storage engine: batches of 1,000, while 43 consumers read from the disk",
		storageTest + "TestLaggingGroupDoesNotDelayLargeBatches", `writes (\d+) MB/s with a p99 of (\S+)`, 1e6 / 265.0},
}

// declareSimulated is the suite that collects the simulations. They use simulated time, so each runs once.
func declareSimulated(*flag.FlagSet) func(context.Context, *fixture) error {
	return allOrNothing(func(ctx context.Context, f *fixture) error {
		f.report.Runs = 1
		for _, s := range simulations {
			output, err := exec.CommandContext(ctx, "go", strings.Fields(s.arguments)...).CombinedOutput()
			if err == nil {
				err = s.record(f.driver, string(output))
			}
			if err != nil {
				return fmt.Errorf("go %s: %w\n%s", s.arguments, err, output)
			}
		}
		return nil
	})
}

func (s simulation) record(d *driver, output string) error {
	match := regexp.MustCompile(s.pattern).FindStringSubmatch(output)
	if match == nil {
		return fmt.Errorf("the output doesn't match %q", s.pattern)
	}
	rate, err := strconv.ParseFloat(match[1], 64)
	if err != nil {
		return err
	}
	d.record(s.name, figureRate, report.UnitRecords, rate*s.scale)
	for i, text := range match[2:] {
		latency, err := time.ParseDuration(text)
		if err != nil {
			return err
		}
		d.record(s.name, simulatedTails[i], report.UnitMillis, report.Millis(latency))
	}
	return nil
}
