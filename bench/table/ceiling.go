package table

import (
	"context"
	"fmt"

	"github.com/pulsemq/pulsemq/bench/ceiling"
	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/core"
)

// groupBytes are the sizes for write+fdatasync, from one small record to a group commit of many
// large batches.
var groupBytes = []int{4 << 10, 16 << 10, 64 << 10, 256 << 10, 1 << 20, 4 << 20}

// directDepth is the queue depth for reads and writes, where one alone does not saturate the disk.
const directDepth = 4

// readBytes is the size of the broker's large reads.
const readBytes = 1 << 20

// Ceiling measures what this machine can do without a broker.
type Ceiling struct {
	Bench
	FileBytes  int64
	DiskOnly   bool
	Loops      int      // event loops of the no-op server
	Partitions int      // that the requests cycle through
	Frames     []string // produce arguments that define the requests
}

// Measure measures the no-op server, then the disk.
func (c *Ceiling) Measure(ctx context.Context) (*report.Comparison, error) {
	out := report.NewComparison("Hardware limits", c.Runs, c.Duration,
		report.NewEnvironment(core.Version, c.Dir))
	if !c.DiskOnly {
		row := report.Row{Name: "echo",
			Workload: "frames over loopback to a no-op server"}
		if err := c.echo(ctx, &row); err != nil {
			return nil, fmt.Errorf("echo: %w", err)
		}
		out.Rows = append(out.Rows, row)
	}
	if err := c.disk(ctx, out); err != nil {
		return nil, fmt.Errorf("disk of %s: %w", c.Dir, err)
	}
	out.Environment.Steal = c.Steal.Counts
	return out, nil
}

// echo measures loopback.
func (c *Ceiling) echo(ctx context.Context, row *report.Row) error {
	server, err := host.StartEcho(c.Dir, "--loops", number(int64(c.Loops)), "--partitions",
		number(int64(c.Partitions)))
	if err != nil {
		return err
	}
	defer server.Destroy()
	all, err := c.alternate(ctx, row, runSpec{server: server, args: lasting(c.Frames, c.Duration), noOp: true})
	if err != nil {
		return err
	}
	all[0].add(row, "echo", recordRate)
	all[0].add(row, "echo, bytes", byteRate)
	all[0].addLatencies(row)
	all[0].add(row, "echo's processors", serverCores)
	all[0].add(row, "client's processors", clientCores)
	return server.Stop()
}

// disk measures the disk.
func (c *Ceiling) disk(ctx context.Context, out *report.Comparison) error {
	shape, err := c.Workload(c.Frames)
	if err != nil {
		return err
	}
	frame := ceiling.Align(shape.BatchRecords * (shape.RecordBytes + recordOverhead))
	if int64(frame) > c.FileBytes {
		return fmt.Errorf("a batch of %d bytes does not fit in --file-size %s", frame,
			core.Size(c.FileBytes))
	}
	file, err := c.openDisk(ctx, c.FileBytes)
	if err != nil {
		return err
	}
	defer file.Close()
	accesses := []ceiling.Access{{Operation: ceiling.Write, Bytes: frame, InFlight: directDepth}}
	for _, bytes := range groupBytes {
		accesses = append(accesses, ceiling.Access{Operation: ceiling.WriteSync, Bytes: bytes, InFlight: 1})
	}
	for _, inFlight := range []int{1, directDepth} {
		accesses = append(accesses, ceiling.Access{Operation: ceiling.Read, Bytes: readBytes, InFlight: inFlight})
	}
	for _, a := range accesses {
		row := report.Row{Name: a.String(), Workload: a.String()}
		for range c.Runs {
			var m *ceiling.Measure
			err := c.filterSteal(func() (err error) {
				m, err = file.Measure(ctx, a, c.Duration)
				return err
			})
			if err != nil {
				return fmt.Errorf("%v: %w", a, err)
			}
			row.Record("bytes", report.UnitBytes, m.MegabytesPerSecond())
			row.Record("operations", report.UnitOperations, m.OperationsPerSecond())
			if l := report.LatencyOf(m.Latency); l != nil {
				row.Record("p50", report.UnitMillis, l.P50)
				row.Record("p99", report.UnitMillis, l.P99)
			}
		}
		out.Rows = append(out.Rows, row)
	}
	return nil
}

// recordOverhead is the approximate size of a record besides its value.
const recordOverhead = 8

// openDisk creates the test file of a disk baseline.
func (b *Bench) openDisk(ctx context.Context, bytes int64) (*ceiling.File, error) {
	return ceiling.Disk{Dir: b.Dir, FileBytes: bytes}.Open(ctx)
}
