package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/pulsemq/pulsemq/bench/report"
)

const (
	figureLost = "lost messages"
	// figureStalled is 1 if traffic had not recovered when the outage reached its limit, and otherwise 0.
	figureStalled = "not recovered within the limit"
)

// A failure strikes one node until it is healed.
type failure struct {
	key, title   string
	strike, heal func(c *hostedCluster, node int) error
}

var failures = []failure{
	{"kill", "Killed process", (*hostedCluster).kill, (*hostedCluster).restart},
	{"power-cut", "Power cut",
		func(c *hostedCluster, node int) error { return errors.Join(c.network.unplug(node), c.kill(node)) },
		func(c *hostedCluster, node int) error { return errors.Join(c.network.plugIn(node), c.restart(node)) }},
	{"freeze", "Frozen node",
		func(c *hostedCluster, node int) error { return c.nodes[node].Halt() },
		func(c *hostedCluster, node int) error { return c.nodes[node].Resume() }},
	{"isolate", "Cut off from its peers",
		func(c *hostedCluster, node int) error { return c.network.isolate(node) },
		func(c *hostedCluster, _ int) error { return c.network.rejoin() }},
}

func (fl failure) row(consumer string) string { return consumer + ": " + fl.key }

// failureSuite measures the longest time from a send to its consumer while one of three nodes fails.
type failureSuite struct {
	rate                int
	warmup, calm, limit time.Duration
	failures            []failure
	languages           []language // of the contender "sdks"
}

// A strikeResult is what one consumer saw from the start of a failure until the cluster was healthy again.
type strikeResult struct {
	totals
	row, version string
	stalled      bool // traffic had not recovered at the limit
}

func declareFailures(flags *flag.FlagSet) func(context.Context, *fixture) error {
	s := new(failureSuite)
	runs := flags.Lookup("runs")
	runs.DefValue, runs.Usage = "1", "how often each failure strikes each node"
	_ = runs.Value.Set(runs.DefValue)
	contenderKeys := flags.String("contenders", "pulsemq,franz-go,kafka,nats", "`list` of contenders; there is also sdks")
	failureKeys := flags.String("failures", "kill,power-cut,freeze,isolate", "`list` of failures")
	only := flags.String("only", allLanguages, "`languages` of the contender sdks")
	build := flags.Bool("build", true, "build the programs of the contender sdks; false reuses the previous build")
	flags.IntVar(&s.rate, "rate", 200, "messages per second of each producer")
	flags.DurationVar(&s.warmup, "warmup", 5*time.Second, "how long messages must be on time before the first failure")
	flags.DurationVar(&s.calm, "calm", 5*time.Second, "how long messages must be on time before an outage ends")
	flags.DurationVar(&s.limit, "limit", 35*time.Second, "longest outage; JetStream redelivers after 30s")
	return func(ctx context.Context, f *fixture) error {
		chosen, contendersErr := choose("contenders", *contenderKeys, contenders, func(c contender) string { return c.key })
		var failuresErr, languagesErr error
		s.failures, failuresErr = choose("failures", *failureKeys, failures, func(fl failure) string { return fl.key })
		s.languages, languagesErr = chooseLanguages(*only)
		if err := errors.Join(contendersErr, failuresErr, languagesErr, s.check()); err != nil {
			return err
		}
		if inPrivateNetwork() {
			return s.compare(ctx, f, chosen)
		}
		if err := s.prepare(ctx, f, chosen, *build); err != nil {
			return err
		}
		return rerunInPrivateNetwork(ctx)
	}
}

// choose returns the elements that a flag lists by their keys.
func choose[T any](flagName, value string, all []T, keyOf func(T) string) (chosen []T, _ error) {
	var keys []string
	for _, element := range all {
		keys = append(keys, keyOf(element))
	}
	listed := list(value, ", ")
	for i, key := range listed {
		at := slices.Index(keys, key)
		if at < 0 {
			return nil, fmt.Errorf("-%s %s: must be one of %s", flagName, key, strings.Join(keys, ", "))
		}
		if !slices.Contains(listed[:i], key) {
			chosen = append(chosen, all[at])
		}
	}
	return chosen, nil
}

func (s *failureSuite) check() error {
	if s.calm < 2*lateAfter || s.calm > s.limit { // a shorter outage could end before any message is late
		return fmt.Errorf("-calm %v: must be from %v to -limit (%v)", s.calm, 2*lateAfter, s.limit)
	}
	return checkHopRate(s.rate)
}

// prepare checks the machine, and builds the SDKs' programs while their package registries are reachable.
func (s *failureSuite) prepare(ctx context.Context, f *fixture, chosen []contender, build bool) error {
	err := checkNetworkTools(os.Geteuid())
	for _, c := range chosen {
		if c.key == "kafka" {
			err = errors.Join(err, f.needKafka())
		}
	}
	if build && slices.ContainsFunc(chosen, func(c contender) bool { return c.key == "sdks" }) {
		for i := 0; i < len(s.languages) && err == nil; i++ {
			_, err = s.languages[i].shell(ctx, s.languages[i].build)
		}
	}
	return err
}

// A trial is one cluster of a contender, and the failures that strike it.
type trial struct {
	contender
	failures []failure
}

// planTrials returns groups of trials. The trials of a group run at the same time.
func planTrials(chosen []contender, failures []failure) (groups [][]trial) {
	var together []trial
	for _, c := range chosen {
		switch c.schedule {
		case alone:
			groups = append(groups, []trial{{c, failures}})
		case shared:
			together = append(together, trial{c, failures})
		case clusterPerFailure:
			for one := range slices.Chunk(failures, 1) {
				together = append(together, trial{c, one})
			}
		}
	}
	return append(groups, together)
}

func (s *failureSuite) compare(ctx context.Context, f *fixture, chosen []contender) (err error) {
	f.report.Runs, f.report.Duration = f.runs*clusterNodes, s.limit.Seconds()
	for _, group := range planTrials(chosen, s.failures) {
		err = errors.Join(err, f.filterSteal(func() error { return s.measureTogether(ctx, f, group) }))
	}
	return err
}

// measureTogether records the results of the trials that complete.
func (s *failureSuite) measureTogether(ctx context.Context, f *fixture, group []trial) error {
	results, errs := make([][]strikeResult, len(group)), make([]error, len(group))
	var measuring sync.WaitGroup
	for i, c := range group {
		measuring.Go(func() {
			errs[i] = f.nested(func(f *fixture) (err error) {
				results[i], err = s.measure(ctx, f, c, i)
				return err
			})
			if errs[i] != nil {
				errs[i] = fmt.Errorf("%s: %w", c.key, errs[i])
				fmt.Fprintln(f.log, errs[i]) // because the others may run for minutes
			}
		})
	}
	measuring.Wait()
	for i := range group {
		if errs[i] != nil {
			continue
		}
		for _, result := range results[i] {
			result.record(f.report, s.rate)
		}
	}
	return errors.Join(errs...)
}

// measure starts a trial's cluster, and lets every failure strike every node.
func (s *failureSuite) measure(ctx context.Context, f *fixture, con trial, subnet int) (results []strikeResult, _ error) {
	n, err := newNetwork(ctx, f, subnet)
	if err != nil {
		return nil, err
	}
	c, err := con.start(ctx, f, n)
	if err != nil {
		return nil, err
	}
	flows, err := con.connect(ctx, f, c, s.languages)
	if err != nil {
		return nil, err
	}
	err = withTraffic(ctx, flows, s.rate, func(ctx context.Context, tr traffic) error {
		syscall.Sync() // so that the setup's writes don't delay messages
		if err := c.settle(ctx, tr, s.warmup); err != nil {
			return fmt.Errorf("warm up: %w", err)
		}
		for _, t := range tr {
			t.take()
		}
		for _, fl := range con.failures {
			for turn := range f.runs * clusterNodes {
				node := turn % clusterNodes
				struck, err := s.strike(ctx, c, tr, fl, node)
				if err != nil {
					return fmt.Errorf("%s of node %d: %w", fl.key, node+1, err)
				}
				for _, result := range struck {
					fmt.Fprintf(f.log, "%s of node %d: %v\n", result.row, node+1, result)
				}
				results = append(results, struck...)
			}
		}
		return nil
	})
	return results, err
}

// strike keeps a node down until traffic has recovered, or until the limit. Its results include the node's return.
func (s *failureSuite) strike(ctx context.Context, c *hostedCluster, tr traffic, fl failure, node int) (results []strikeResult, _ error) {
	if err := fl.strike(c, node); err != nil {
		return nil, err
	}
	stalled, err := tr.awaitOnTime(ctx, s.calm, s.limit)
	if err != nil {
		return nil, err
	}
	if err := fl.heal(c, node); err != nil {
		return nil, err
	}
	if err := c.settle(ctx, tr, 2*lateAfter); err != nil {
		return nil, err
	}
	for _, t := range tr {
		results = append(results, strikeResult{totals: t.take(), row: fl.row(t.name), version: c.version,
			stalled: slices.Contains(stalled, t)})
	}
	return results, nil
}

func (r strikeResult) String() string {
	text := fmt.Sprintf("longest delay %d ms, %d late, %d lost, %d repeated", r.longest.Milliseconds(), r.late, r.lost, r.repeats)
	if r.stalled {
		text += ", " + figureStalled
	}
	return text
}

func (r strikeResult) record(c *report.Comparison, rate int) {
	stalled := 0.0
	if r.stalled {
		stalled = 1
	}
	row := c.Row(r.row)
	row.Workload, row.Notes = report.Grouped(int64(rate))+" messages a second", list(r.version, "")
	row.Record(figureLongest, report.UnitMillis, report.Millis(r.longest))
	row.Record(figureStalled, "outages", stalled)
	row.Record("messages later than "+lateAfter.String(), "messages", float64(r.late))
	row.Record(figureLost, "messages", float64(r.lost))
	row.Record(figureRepeats, "messages", float64(r.repeats))
}
