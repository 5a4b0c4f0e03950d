package table

import (
	"context"
	"fmt"
	"slices"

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
	var results []*report.Result
	for range c.Runs {
		result, err := c.measure(ctx, runSpec{server: server,
			args: with(c.Frames, durationArgs(c.Duration)...), noOp: true})
		if err != nil {
			return err
		}
		results = append(results, result)
	}
	row.Add("echo", report.UnitRecords,
		each(results, func(r *report.Result) float64 { return r.RecordsPerSecond }), nil)
	row.Add("echo, bytes", report.UnitBytes,
		each(results, func(r *report.Result) float64 { return r.MegabytesPerSecond }), nil)
	latencies(row, results)
	row.Add("echo's processors", report.UnitCores,
		each(results, func(r *report.Result) float64 { return cores(r.BrokerCPUSeconds, r) }), nil)
	row.Add("client's processors", report.UnitCores,
		each(results, func(r *report.Result) float64 { return cores(r.CPUSeconds, r) }), nil)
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
	file, err := (ceiling.Disk{Dir: c.Dir, FileBytes: c.FileBytes,
		Duration: c.Duration}).Open(ctx)
	if err != nil {
		return err
	}
	defer file.Close()
	type access struct {
		ceiling.Access
		name string
	}
	accesses := []access{
		{ceiling.Access{Operation: ceiling.Write, Bytes: frame, InFlight: directDepth},
			fmt.Sprintf("write, O_DIRECT, %d KiB, %d in flight", frame>>10, directDepth)},
		{ceiling.Access{Operation: ceiling.Read, Bytes: readBytes, InFlight: 1},
			fmt.Sprintf("read, O_DIRECT, %d KiB, 1 in flight", readBytes>>10)},
		{ceiling.Access{Operation: ceiling.Read, Bytes: readBytes, InFlight: directDepth},
			fmt.Sprintf("read, O_DIRECT, %d KiB, %d in flight", readBytes>>10, directDepth)},
	}
	for _, bytes := range groupBytes {
		accesses = slices.Insert(accesses, len(accesses)-2,
			access{ceiling.Access{Operation: ceiling.WriteSync, Bytes: bytes, InFlight: 1},
				fmt.Sprintf("write+fdatasync, %d KiB, 1 in flight", bytes>>10)})
	}
	for _, a := range accesses {
		var measures []*ceiling.Measure
		for range c.Runs {
			m, err := file.Measure(ctx, a.Access, c.Duration)
			if err != nil {
				return fmt.Errorf("%s: %w", a.name, err)
			}
			measures = append(measures, m)
		}
		row := report.Row{Name: a.name, Workload: a.name}
		fillDisk(&row, measures)
		out.Rows = append(out.Rows, row)
	}
	return nil
}

// recordOverhead is the approximate size of a record besides its value.
const recordOverhead = 8

// fillDisk turns runs into figures.
func fillDisk(row *report.Row, measures []*ceiling.Measure) {
	var bytes, operations, p50, p99 []float64
	for _, m := range measures {
		l := report.LatencyOf(m.Latency)
		bytes, operations = append(bytes, m.MegabytesPerSecond()),
			append(operations, m.OperationsPerSecond())
		if l != nil {
			p50, p99 = append(p50, l.P50), append(p99, l.P99)
		}
	}
	row.Add("bytes", report.UnitBytes, bytes, nil)
	row.Add("operations", report.UnitOperations, operations, nil)
	row.Add("p50", report.UnitMillis, p50, nil)
	row.Add("p99", report.UnitMillis, p99, nil)
}
