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
func measureIdle(ctx context.Context, t *Table, broker *host.Server, row *report.Row) error {
	return t.watchIdle(ctx, broker, row)
}

// measureIdlePartitions measures a broker with many unused partitions.
func measureIdlePartitions(ctx context.Context, t *Table, broker *host.Server, row *report.Row) error {
	row.Workload = fmt.Sprintf("%d idle partitions, each with a record", t.IdlePartitions)
	setRowCommand(row, fmt.Sprint("--idle-partitions=", t.IdlePartitions))
	row.Add(figureResident, report.UnitMemory, nil) // it comes first in this row
	if err := t.createIdle(ctx, broker); err != nil {
		return err
	}
	return t.watchIdle(ctx, broker, row)
}

// watchIdle lets a broker finish its startup work, and then records its CPU use and final memory use.
func (t *Table) watchIdle(ctx context.Context, broker *host.Server, row *report.Row) error {
	_ = sleep(ctx, t.Settle) // the second call reports a cancellation
	before, known := broker.Usage(ctx)
	if !known {
		return errors.New("the broker's resource use is unavailable")
	}
	start := time.Now()
	err := sleep(ctx, t.Settle)
	after, _ := broker.Usage(ctx)
	row.Record(figureCPU, report.UnitCores, (after.CPU-before.CPU).Seconds()/time.Since(start).Seconds())
	row.Record(figureResident, report.UnitMemory, megabytes(after.Resident))
	return err
}

// measureLightLoad measures the broker's CPU use at 1,000 single messages a second, with one consumer.
func measureLightLoad(ctx context.Context, t *Table, broker *host.Server, row *report.Row) error {
	args := []string{"e2e", "--record-size=256", "--batch-records=1", "--connections=1",
		"--in-flight=256", "--partitions=1", "--durability=sync", "--rate=1000"}
	addCommand(row, lasting(args, t.Duration))
	all, err := t.alternateTimed(ctx, row, runSpec{server: broker, args: args})
	if err != nil {
		return err
	}
	if t.Brokers == "" || t.Admin != "" { // otherwise the CPU time is unknown
		all[0].add(row, figureCPU, serverCores)
	}
	all[0].addLatencies(row)
	brokerCPU(row, all[0])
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
