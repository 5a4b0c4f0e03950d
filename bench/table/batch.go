package table

import (
	"context"
	"fmt"

	"github.com/pulsemq/pulsemq/bench/ceiling"
	"github.com/pulsemq/pulsemq/bench/report"
)

// The disk baseline of the batch rows writes batch-sized blocks to one new file per partition. More
// writes in flight don't increase its throughput.
const (
	newFiles        = 128
	newFileBytes    = 32 << 20
	newFilesFlight  = 16
	batchFrameBytes = 1000 * (256 + recordOverhead)
)

// batched returns a row that alternates between the no-op server and the broker, and also measures
// the raw disk.
func batched(durability string) measureFunc {
	return func(ctx context.Context, t *Table, row *report.Row) error {
		if err := t.pairs(ctx, row, with(batchArgs, "--durability="+durability),
			newFiles); err != nil || t.Brokers != "" {
			return err
		}
		what, access := "raw writes to new files",
			ceiling.Access{Operation: ceiling.Write, Bytes: ceiling.Align(batchFrameBytes),
				InFlight: newFilesFlight}
		if durability == "sync" {
			what, access.Operation = "raw writes with fdatasync to new files", ceiling.WriteSync
		}
		files := ceiling.NewFiles{Dir: t.Dir, Files: newFiles, FileBytes: newFileBytes}
		err := t.repeat(row, func() error {
			if err := t.awaitQuietDisk(ctx, t.Dir); err != nil {
				return err
			}
			m, err := files.Measure(ctx, access, t.Duration)
			if err == nil {
				row.Record(what, report.UnitBytes, m.MegabytesPerSecond())
			}
			return err
		})
		note := fmt.Sprintf("%s: %d files, %d KiB at a time, %d in flight",
			what, newFiles, access.Bytes>>10, newFilesFlight)
		if err != nil {
			note = "raw writes to new files could not be measured"
		}
		row.Notes = append(row.Notes, note)
		return ctx.Err()
	}
}
