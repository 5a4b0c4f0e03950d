package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// wantLag waits until the metrics page agrees with `pulsectl group lag`. Both must show a number of
// records, and an age of at least some seconds that differs by no more than both may be late.
func wantLag(t *testing.T, b *processtest.Node, records int64, least float64) {
	t.Helper()
	const fresh = 1.0 // a page may be this many seconds old
	processtest.Eventually(t, func() error {
		began, lag, seconds := time.Now(), int64(0), 0.0
		for line := range strings.Lines(b.Ctl.Run("group lag g -o json")) {
			var l groupLag
			processtest.Must(t, json.Unmarshal([]byte(line), &l))
			if lag += l.Lag; l.LagSeconds != nil {
				seconds = max(seconds, *l.LagSeconds)
			}
		}
		if lag != records || records == 0 && seconds != 0 {
			return fmt.Errorf("pulsectl shows %d records and %v s, want %d records", lag, seconds, records)
		}
		page, err := b.Metrics()
		pageLag, noLag := page.Sum("pulsemq_group_lag_records", `group="g"`)
		pageSeconds, noSeconds := page.Sum("pulsemq_group_lag_seconds", `group="g"`)
		if pageLag == 0 && pageSeconds != 0 {
			return fmt.Errorf("the page shows no lag, and an age of %v s", pageSeconds)
		}
		return cmp.Or(err, noLag, noSeconds, processtest.Want(pageLag == float64(records) && seconds >= least &&
			math.Abs(pageSeconds-seconds) <= fresh+time.Since(began).Seconds()+0.05,
			"pulsectl shows %d records and %v s, the page %v and %v", lag, seconds, pageLag, pageSeconds))
	}, process.ErrNoSeries)
}

// The page follows what `pulsectl group lag` says: when records come, when some are committed,
// through a kill -9, and when all are.
func TestLagMetricFollowsTheGroup(t *testing.T) {
	t.Parallel()
	b := processtest.Start(t)
	seek := func(partition, to string) {
		t.Helper()
		b.Ctl.Run("group seek g --topic t --create --execute -p " + partition + " --to " + to)
	}
	b.Ctl.Run("topic create t --partitions 2")
	b.Ctl.Run("produce t -p 0", "1\n2\n3\n4\n5\n")
	b.Ctl.Run("produce t -p 1", "1\n2\n3\n")
	seek("0", "2")
	seek("1", "end")
	wantLag(t, b, 3, 0)
	b.Ctl.Run("produce t -p 1", "4\n5\n")
	wantLag(t, b, 5, 2)
	b.Crash()
	b.Start()
	wantLag(t, b, 5, 2.5) // the age is that of the records, not of this life
	seek("0", "end")
	wantLag(t, b, 2, 1)
	b.Ctl.Run("consume t -g g -n 2")
	wantLag(t, b, 0, 0)
	if size, members := b.Sum("pulsemq_group_size", `group="g"`),
		b.Sum("pulsemq_group_members", `shard="0"`); size != 0 || members != 0 {
		t.Errorf("the group has %v members, all groups %v", size, members)
	}
	if rebalances, seconds := b.Sum("pulsemq_group_rebalances_total", `shard="0"`),
		b.Sum("pulsemq_group_rebalance_seconds_total", `shard="0"`); seconds > 60*rebalances {
		t.Errorf("%v rebalances took %v s", rebalances, seconds)
	}
}

// --watch shows the lag again until it is interrupted, also when the broker is away meanwhile.
func TestLagIsWatched(t *testing.T) {
	t.Parallel()
	b := processtest.Start(t)
	b.Ctl.Run("topic create t")
	b.Ctl.Run("produce t", "1\n")
	b.Ctl.Run("group seek g --topic t --to start --create --execute")
	out, in := io.Pipe()
	problems, reported := io.Pipe()
	ctx, interrupt := context.WithCancel(context.Background())
	defer interrupt()
	var watching sync.WaitGroup
	code := -1
	watching.Go(func() {
		code = execute(ctx, streams{strings.NewReader(""), in, reported},
			[]string{"--brokers", b.Address, "--timeout", "3s",
				"group", "lag", "g", "--watch", "--every", "10ms", "-o", "json"})
		in.Close()
		reported.Close()
	})
	lines, warnings := make(chan string), make(chan string)
	follow := func(from io.Reader, to chan string) {
		for {
			var line [4096]byte
			n, err := from.Read(line[:])
			if err != nil {
				close(to)
				return
			}
			to <- string(line[:n])
		}
	}
	go follow(out, lines)
	go follow(problems, warnings)
	until := func(what string, from chan string, have string) {
		t.Helper()
		limit := time.After(20 * time.Second)
		for {
			select {
			case line := <-lines:
				if from == lines && strings.Contains(line, have) {
					return
				}
			case line := <-warnings:
				if from == lines {
					t.Fatalf("it is told %s", line)
				}
				if strings.Contains(line, have) {
					return
				}
			case <-limit:
				t.Fatalf("%s was not shown", what)
			}
		}
	}
	until("the first lag", lines, `"committed":0,"end":1,"lag":1,"lag_seconds":`)
	b.Ctl.Run("produce t", "2\n")
	until("the next lag", lines, `"committed":0,"end":2,"lag":2,`)
	b.Crash()
	until("a broker that is away", warnings, "gave up after")
	interrupt()
	go func() { // what is shown until it ends
		for range lines {
		}
	}()
	go func() {
		for range warnings {
		}
	}()
	watching.Wait()
	if code != exitOK {
		t.Errorf("an interrupted watch exits with %d", code)
	}
	if code := execute(context.Background(), streams{strings.NewReader(""), io.Discard, io.Discard},
		[]string{"group", "lag", "--every", "0s"}); code != exitUsage {
		t.Errorf("--every 0s exits with %d", code)
	}
}
