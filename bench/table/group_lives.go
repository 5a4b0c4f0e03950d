package table

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// The number of concurrent groups, and the divisor for the groups that run as a warmup.
const (
	livesConcurrent = 64
	livesWarmShare  = 50
)

// lives runs groups through their life cycle: each joins, reads, commits and leaves, and is then
// deleted or expires.
type lives struct {
	broker *host.Server
	client *pulsemq.Client
	expire bool
}

// measureLives returns a row that measures the memory that many deleted or expired groups leave behind.
func measureLives(expire bool) measureFunc {
	// A heap profile triggers a garbage collection. The monitor's history would count as memory that
	// the groups left behind.
	end, arguments := "are deleted", []string{"--set", "admin.pprof=true", "--set", "admin.sample-interval=1h"}
	if expire {
		end, arguments = "expire", append(arguments, "--set", "offsets.retention=1s")
	}
	return func(ctx context.Context, t *Table, row *report.Row) error {
		row.Workload = fmt.Sprintf("%d consumer groups that join, read, commit, leave and %s", t.GroupLives, end)
		setRowCommand(row, fmt.Sprint("--group-lives=", t.GroupLives))
		return t.repeat(row, func() error {
			return t.withClient(ctx, arguments, func(broker *host.Server, client *pulsemq.Client) error {
				return lives{broker, client, expire}.run(ctx, row, t.GroupLives)
			})
		})
	}
}

func (l lives) run(ctx context.Context, row *report.Row, groups int) error {
	err := createAndSend(ctx, l.client, pulsemq.TopicSpec{Name: groupsTopic, Partitions: 1}, 1,
		func(int) *pulsemq.Message { return &pulsemq.Message{Value: []byte("x")} })
	if err != nil {
		return err
	}
	// The baseline follows a warmup, so that it includes one-time allocations.
	_, base, err := l.cycle(ctx, "warm", max(groups/livesWarmShare, 1))
	if err != nil {
		return err
	}
	living, after, err := l.cycle(ctx, "group", groups)
	if err != nil {
		return err
	}
	const heap = "go_memstats_heap_alloc_bytes"
	row.Record(figureLeft, report.UnitMemory, (after[heap]-base[heap])/1e6)
	row.Record("heap before", report.UnitMemory, base[heap]/1e6)
	row.Record("heap with all of them", report.UnitMemory, living[heap]/1e6)
	row.Record("resident memory at the end", report.UnitMemory, megabytes(after.Usage().Resident))
	return nil
}

// cycle runs groups, and returns the broker's metrics while they exist and after they are gone.
func (l lives) cycle(ctx context.Context, prefix string, groups int) (living, after host.Page, err error) {
	name := func(i int) string { return fmt.Sprintf("%s-%06d", prefix, i) }
	err = concurrently(ctx, livesConcurrent, groups, func(i int) error {
		g, err := l.client.NewGroupConsumer(name(i), pulsemq.GroupTopics(groupsTopic), pulsemq.GroupAutoCommit(0))
		if err != nil {
			return err
		}
		if _, err = g.Poll(ctx); err == nil {
			err = g.Commit(ctx)
		}
		return errors.Join(err, g.Close(ctx))
	})
	if err == nil { // some may have expired already
		living, err = l.metrics(ctx, func(n int) bool { return l.expire || n == groups })
	}
	if err == nil && !l.expire {
		err = concurrently(ctx, livesConcurrent, groups, func(i int) error {
			for {
				if err := l.client.Admin().DeleteGroup(ctx, name(i)); !pulsemq.Retriable(err) { // retry after OVERLOADED
					return err
				}
			}
		})
	}
	if err == nil {
		after, err = l.metrics(ctx, func(n int) bool { return n == 0 })
	}
	return living, after, err
}

// metrics reads the metrics after a garbage collection. They can be a second old, so it waits for an
// expected number of groups, for as long as that number keeps changing.
func (l lives) metrics(ctx context.Context, expected func(groups int) bool) (host.Page, error) {
	for last, since := -1, time.Now(); ; time.Sleep(100 * time.Millisecond) {
		// Collect before every scrape, or the garbage of earlier scrapes would count as heap.
		for range 2 { // the second collection frees finalized objects
			if _, err := host.Get(ctx, l.broker.Admin, "/debug/pprof/heap?gc=1"); err != nil {
				return nil, err
			}
		}
		page, err := host.ReadPage(ctx, l.broker.Admin)
		switch groups := int(page["pulsemq_groups"]); {
		case err != nil || expected(groups):
			return page, err
		case groups != last:
			last, since = groups, time.Now()
		case time.Since(since) > scrapeStaleMax:
			return nil, fmt.Errorf("the metrics still show %d groups after %v", groups, scrapeStaleMax)
		}
	}
}
