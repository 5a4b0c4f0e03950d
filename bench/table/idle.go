package table

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/load"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/core"
)

// idleTopicPartitions is how many partitions each idle topic has.
const idleTopicPartitions = 100

// measureIdle measures a new broker without clients.
func measureIdle(ctx context.Context, t *Table, row *report.Row) error {
	var busy, resident []float64
	for i := range t.Runs {
		broker, err := t.broker()
		if err != nil {
			return err
		}
		c, m, err := t.watchIdle(ctx, broker)
		if err = errors.Join(err, broker.Stop()); err != nil {
			broker.Destroy()
			return err
		}
		busy, resident = append(busy, c), append(resident, m)
		t.progress(row, i, "%.3f cores, %.1f MB", c, m)
	}
	row.Commands = append(row.Commands, commandLine([]string{"table", "--rows=idle"}))
	row.Add(figureCPU, report.UnitCores, busy, thresholdOf(row.Name, figureCPU))
	row.Add(figureResident, report.UnitMemory, resident, thresholdOf(row.Name, figureResident))
	return nil
}

// watchIdle observes an idle broker, and returns its CPU use and final memory use.
func (t *Table) watchIdle(ctx context.Context, broker *host.Server) (cores, megabytes float64,
	err error) {
	// Let startup work finish first.
	if err := t.waitSettleTime(ctx); err != nil {
		return 0, 0, err
	}
	before, known := broker.Usage(ctx)
	if !known {
		return 0, 0, errors.New("the broker's resource use is unavailable")
	}
	start := time.Now()
	if err := t.waitSettleTime(ctx); err != nil {
		return 0, 0, err
	}
	after, _ := broker.Usage(ctx)
	return (after.CPU - before.CPU).Seconds() /
		time.Since(start).Seconds(), float64(after.Resident) / 1e6, nil
}

// waitSettleTime waits for the settle time.
func (t *Table) waitSettleTime(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(t.Settle):
		return nil
	}
}

// measureIdlePartitions measures a broker with many unused partitions.
func measureIdlePartitions(ctx context.Context, t *Table, row *report.Row) error {
	row.Workload = fmt.Sprintf("%d idle partitions, each with a record", t.IdlePartitions)
	var busy, resident []float64
	for i := range t.Runs {
		broker, err := t.broker()
		if err != nil {
			return err
		}
		var c, m float64
		if err = t.createIdle(ctx, broker); err == nil {
			c, m, err = t.watchIdle(ctx, broker)
		}
		if err = errors.Join(err, broker.Stop()); err != nil {
			broker.Destroy()
			return err
		}
		busy, resident = append(busy, c), append(resident, m)
		t.progress(row, i, "%.3f cores, %.1f MB", c, m)
	}
	row.Commands = append(row.Commands,
		commandLine([]string{"table", "--rows=idle-partitions",
			fmt.Sprintf("--idle-partitions=%d", t.IdlePartitions)}))
	row.Add(figureResident, report.UnitMemory, resident, thresholdOf(row.Name, figureResident))
	row.Add(figureCPU, report.UnitCores, busy, nil)
	return nil
}

// createIdle creates the partitions, and writes and reads a record in each, because partitions are
// opened lazily.
func (t *Table) createIdle(ctx context.Context, broker *host.Server) error {
	for left := t.IdlePartitions; left > 0; left -= idleTopicPartitions {
		spec := load.TopicSpec{Name: t.newTopic(),
			Partitions: uint32(min(left, idleTopicPartitions))}
		if _, err := load.OpenTopic(ctx, broker.Address, core.Version, spec); err != nil {
			return err
		}
		if err := probeAll(ctx, broker, spec.Name); err != nil {
			return err
		}
	}
	return nil
}
