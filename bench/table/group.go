package table

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/bench/groups"
	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
)

const (
	groupTopic      = "pulsebench-group"
	groupPartitions = 128
	groupMembers    = 16

	// The group-change row: the number of joins and leaves, the interval between a partition's
	// records, and the baseline period. A short --duration shortens both times.
	rebalanceRounds = 5
	rebalanceEvery  = 200 * time.Millisecond
	rebalanceQuiet  = 2 * time.Second

	// The number of concurrent groups, and the divisor for the groups that run as a warmup.
	livesConcurrent = 64
	livesWarmShare  = 50
)

// groupArgs are Go SDK consumers that share the partitions and reuse their records' memory.
var groupArgs = []string{"consume", "--sdk", "--reuse", "--topic=" + groupTopic,
	fmt.Sprintf("--consumers=%d", groupMembers)}

// measureGroup reads a log alternately with a consumer group and with the same number of standalone
// consumers.
func measureGroup(ctx context.Context, t *Table, row *report.Row) error {
	broker, err := t.broker()
	if err != nil {
		return err
	}
	defer broker.Destroy()
	_, err = t.measure(ctx, runSpec{server: broker, keep: true,
		args: []string{"produce", "--topic=" + groupTopic,
			fmt.Sprintf("--partitions=%d", groupPartitions), "--durability=batch",
			fmt.Sprintf("--record-size=%d", fetchRecordBytes),
			"--records=" + number(t.FetchBytes/fetchRecordBytes)}})
	if err != nil {
		return fmt.Errorf("fill the log: %w", err)
	}
	args := with(groupArgs, "--group=pulsebench")
	row.Commands = append(row.Commands, commandLine(args))
	var alone, members []*report.Result
	for i := range t.Runs {
		for _, s := range []struct {
			args []string
			to   *[]*report.Result
		}{{groupArgs, &alone}, {args, &members}} {
			result, err := t.measure(ctx, runSpec{server: broker, args: s.args, keep: true})
			if err != nil {
				return err
			}
			*s.to = append(*s.to, result)
		}
		t.progress(row, i, "%.0f records/s without a group, %.0f records/s with a group",
			alone[i].RecordsPerSecond, members[i].RecordsPerSecond)
	}
	row.Add(figureMembers, report.UnitRecords,
		each(members, func(r *report.Result) float64 { return r.RecordsPerSecond }),
		thresholdOf(row.Name, figureMembers))
	row.Add("the same consumers without a group", report.UnitRecords,
		each(alone, func(r *report.Result) float64 { return r.RecordsPerSecond }), nil)
	row.Add("bytes", report.UnitBytes,
		each(members, func(r *report.Result) float64 { return r.MegabytesPerSecond }), nil)
	cpuUse(row, members)
	brokerCPU(row, members)
	row.Notes = append(row.Notes,
		"timed from the first JOIN_GROUP to the last record, including rebalances; members commit every second")
	return errors.Join(t.deleteTopic(ctx, broker, groupTopic), broker.Stop())
}

// measureRebalance measures a large group while one member repeatedly joins and leaves.
func measureRebalance(ctx context.Context, t *Table, row *report.Row) error {
	row.Workload = fmt.Sprintf("consumer group, %d members, %s partitions: one joins, one leaves, %d times",
		t.GroupMembers, number(int64(t.GroupPartitions)), rebalanceRounds)
	var settled, stayed, moved []float64
	for i := range t.Runs {
		load := groups.Rebalance{Members: t.GroupMembers, Partitions: t.GroupPartitions,
			Rounds: rebalanceRounds, Every: min(rebalanceEvery, t.Duration/5),
			Quiet: min(rebalanceQuiet, t.Duration)}
		var worst groups.Change
		err := t.onOwnBroker(nil, func(broker *host.Server) error {
			changes, err := load.Run(ctx, groupsBroker(broker), t.logf)
			for _, c := range changes {
				worst.Settled, worst.Stayed, worst.Moved = max(worst.Settled, c.Settled),
					max(worst.Stayed, c.Stayed), max(worst.Moved, c.Moved)
			}
			return err
		})
		if err != nil {
			return err
		}
		settled, stayed, moved = append(settled, worst.Settled.Seconds()),
			append(stayed, millis(worst.Stayed)), append(moved, millis(worst.Moved))
		t.progress(row, i, "rebalanced in %v; partitions that did not move were delayed by %v",
			worst.Settled, worst.Stayed)
	}
	row.Commands = append(row.Commands,
		commandLine([]string{"table", "--rows=" + row.Name,
			fmt.Sprintf("--group-members=%d", t.GroupMembers),
			fmt.Sprintf("--group-partitions=%d", t.GroupPartitions)}))
	row.Add(figureSettled, report.UnitSeconds, settled, thresholdOf(row.Name, figureSettled))
	row.Add(figurePause, report.UnitMillis, stayed, thresholdOf(row.Name, figurePause))
	row.Add("latest record of a partition that moves", report.UnitMillis, moved, nil)
	row.Notes = append(row.Notes, "each figure is the worst value in its run")
	return nil
}

// measureLives measures the memory that many deleted groups leave behind.
func measureLives(ctx context.Context, t *Table, row *report.Row) error {
	return t.lives(ctx, row, "are deleted", 0)
}

// measureExpiry measures the memory that many expired groups leave behind.
func measureExpiry(ctx context.Context, t *Table, row *report.Row) error {
	return t.lives(ctx, row, "expire", time.Second)
}

func (t *Table) lives(ctx context.Context, row *report.Row, end string, expire time.Duration) error {
	row.Workload = fmt.Sprintf("%d consumer groups that join, read, commit, leave and %s",
		t.GroupLives, end)
	var left, living, base, resident []float64
	for i := range t.Runs {
		load := groups.Lives{Groups: t.GroupLives, Warm: max(t.GroupLives/livesWarmShare, 1),
			Concurrent: livesConcurrent, Expire: expire}
		var m *groups.Memories
		err := t.onOwnBroker(load.BrokerArguments(), func(broker *host.Server) (err error) {
			m, err = load.Run(ctx, groupsBroker(broker), t.logf)
			return err
		})
		if err != nil {
			return err
		}
		left, living = append(left, megabytes(m.After.Heap-m.Base.Heap)),
			append(living, megabytes(m.Living.Heap))
		base, resident = append(base, megabytes(m.Base.Heap)),
			append(resident, megabytes(m.After.Resident))
		t.progress(row, i, "the heap grew by %.1f MB from %.1f MB", left[i], base[i])
	}
	row.Commands = append(row.Commands,
		commandLine([]string{"table", "--rows=" + row.Name,
			fmt.Sprintf("--group-lives=%d", t.GroupLives)}))
	row.Add(figureLeft, report.UnitMemory, left, thresholdOf(row.Name, figureLeft))
	row.Add("heap before", report.UnitMemory, base, nil)
	row.Add("heap with all of them", report.UnitMemory, living, nil)
	row.Add("resident memory at the end", report.UnitMemory, resident, nil)
	return nil
}

// measureScrape measures /metrics with many partitions and groups. Each run is one scrape.
func measureScrape(ctx context.Context, t *Table, row *report.Row) error {
	load := groups.Scrape{Partitions: t.IdlePartitions, Groups: max(t.IdlePartitions/10, 1),
		Each: min(t.IdlePartitions, 100), Pages: t.Runs}
	row.Workload = fmt.Sprintf("/metrics with %d partitions, and %d groups that each have offsets in %d partitions",
		load.Partitions, load.Groups, load.Each)
	row.Commands = append(row.Commands, commandLine([]string{"table", "--rows=" + row.Name,
		fmt.Sprintf("--idle-partitions=%d", t.IdlePartitions)}))
	return t.onOwnBroker(nil, func(broker *host.Server) error {
		slowest, err := load.Run(ctx, groupsBroker(broker), t.logf)
		if err == nil {
			row.Add(figureScrape, report.UnitMillis, []float64{millis(slowest)},
				thresholdOf(row.Name, figureScrape))
		}
		return err
	})
}

func groupsBroker(s *host.Server) *groups.Broker {
	return &groups.Broker{Address: s.Address, Admin: s.Admin}
}

// onOwnBroker calls do with a new broker that has additional arguments, and then stops the broker.
func (t *Table) onOwnBroker(more []string, do func(*host.Server) error) error {
	broker, err := host.StartBroker(t.Program, t.Dir, append(t.BrokerArguments(), more...)...)
	if err != nil {
		return err
	}
	defer broker.Destroy()
	return errors.Join(do(broker), broker.Stop())
}

func millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

func megabytes(n int64) float64 { return float64(n) / 1e6 }
