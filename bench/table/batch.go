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
func batched(durability string) func(context.Context, *Table, *report.Row) error {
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
		var raw []float64
		for i := range t.Runs {
			if err := t.awaitQuietDisk(ctx, t.Dir); err != nil {
				return err
			}
			m, err := (ceiling.NewFiles{Dir: t.Dir, Files: newFiles,
				FileBytes: newFileBytes}).Measure(ctx, access, t.Duration)
			if err != nil {
				if ctx.Err() == nil {
					row.Notes = append(row.Notes,
						"raw writes to new files could not be measured")
				}
				return ctx.Err()
			}
			raw = append(raw, m.MegabytesPerSecond())
			t.progress(row, i, "%s: %.1f MB/s", what, m.MegabytesPerSecond())
		}
		row.Add(what, report.UnitBytes, raw, nil)
		row.Notes = append(row.Notes, fmt.Sprintf("%s: %d files, %d KiB at a time, %d in flight",
			what, newFiles, access.Bytes>>10, newFilesFlight))
		return nil
	}
}
