package table

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/bench/ceiling"
	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/ledger"
	"github.com/pulsemq/pulsemq/bench/load"
	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	fetchTopic       = "pulsebench-fetch"
	fetchRecordBytes = 256
	fetchPartitions  = 16
	fillBatchRecords = 1000 // of the log
	tailInFlight     = 8
)

// fill produces the records to be read.
func (t *Table) fill(ctx context.Context, broker *host.Server, bytes int64,
	batchRecords int) error {
	_, err := t.measure(ctx, runSpec{server: broker, keep: true,
		args: []string{"produce", "--topic=" + fetchTopic,
			fmt.Sprintf("--partitions=%d", fetchPartitions), "--durability=batch",
			fmt.Sprintf("--record-size=%d", fetchRecordBytes),
			fmt.Sprintf("--batch-records=%d", batchRecords),
			"--records=" + number(bytes/fetchRecordBytes)}})
	return err
}

// measureFetchCold reads a log from the disk, after restarting the broker and dropping the page
// cache.
func measureFetchCold(ctx context.Context, t *Table, row *report.Row) error {
	file, err := (ceiling.Disk{Dir: t.Dir, FileBytes: t.FileBytes,
		Duration: t.Duration}).Open(ctx)
	if err != nil {
		return err
	}
	defer file.Close()
	broker, err := t.broker()
	if err != nil {
		return err
	}
	defer broker.Destroy()
	if err := t.fill(ctx, broker, t.FetchBytes, fillBatchRecords); err != nil {
		return fmt.Errorf("fill the log: %w", err)
	}
	args := []string{"consume", "--topic=" + fetchTopic, "--connections=1"}
	row.Commands = append(row.Commands, commandLine(args))
	var raw, shares []float64
	var results []*report.Result
	for i := range t.Runs {
		bare, err := file.Measure(ctx, ceiling.Access{Operation: ceiling.Read, Bytes: readBytes,
			InFlight: directDepth}, t.Duration)
		if err != nil {
			return err
		}
		if err := errors.Join(broker.Terminate(), broker.DropCaches()); err != nil {
			return err
		}
		if err := broker.Start(); err != nil {
			return err
		}
		result, err := t.measure(ctx, runSpec{server: broker, args: args, keep: true})
		if err != nil {
			return err
		}
		raw, shares = append(raw, bare.MegabytesPerSecond()),
			append(shares, result.MegabytesPerSecond/bare.MegabytesPerSecond())
		results = append(results, result)
		t.progress(row, i, "%.1f MB/s raw, %.1f MB/s through the broker", bare.MegabytesPerSecond(),
			result.MegabytesPerSecond)
	}
	row.Add(figureBroker, report.UnitBytes,
		each(results, func(r *report.Result) float64 { return r.MegabytesPerSecond }),
		thresholdOf(row.Name, figureBroker))
	row.Add("raw reads of 1 MiB, 4 in flight", report.UnitBytes, raw, nil)
	row.Add("of the raw reads", report.UnitShare, shares, nil)
	cpuUse(row, results)
	brokerCPU(row, results)
	return broker.Stop()
}

// cpuUse adds the CPU use of the broker and the client.
func cpuUse(row *report.Row, results []*report.Result) {
	row.Add("broker's processors", report.UnitCores,
		each(results, func(r *report.Result) float64 { return cores(r.BrokerCPUSeconds, r) }), nil)
	row.Add("client's processors", report.UnitCores,
		each(results, func(r *report.Result) float64 { return cores(r.CPUSeconds, r) }), nil)
}

// measureFetchTail repeatedly reads the newest records, which are in the broker's cache.
func measureFetchTail(ctx context.Context, t *Table, row *report.Row) error {
	broker, err := t.broker()
	if err != nil {
		return err
	}
	defer broker.Destroy()
	echo, err := t.echoLog(t.TailBytes)
	if err != nil {
		return err
	}
	defer echo.Destroy()
	row.Commands = append(row.Commands, commandLine([]string{"table", "--rows=fetch-tail"}))
	var values, ceilings, shares, broke, mine []float64
	for i := range t.Runs {
		memory, memoryTook, err := t.readTail(ctx, echo)
		if err != nil {
			return fmt.Errorf("echo: %w", err)
		}
		ceilings = append(ceilings, float64(memory)/1e6/memoryTook.Seconds())
		if err := t.fill(ctx, broker, t.TailBytes, fillBatchRecords); err != nil {
			return fmt.Errorf("fill the log: %w", err)
		}
		before, busy := broker.CPUTime(), report.CPUTime()
		bytes, took, err := t.readTail(ctx, broker)
		if err != nil {
			return err
		}
		values = append(values, float64(bytes)/1e6/took.Seconds())
		broke = append(broke, (broker.CPUTime()-before).Seconds()/took.Seconds())
		mine = append(mine, (report.CPUTime()-busy).Seconds()/took.Seconds())
		shares = append(shares, values[i]/ceilings[i])
		t.progress(row, i, "%.1f MB/s from the no-op server, %.1f MB/s from the broker",
			ceilings[i],
			values[i])
	}
	row.Add(figureBroker, report.UnitBytes, values, thresholdOf(row.Name, figureBroker))
	row.Add("echo ceiling", report.UnitBytes, ceilings, nil)
	row.Add(figureShare, report.UnitShare, shares, nil)
	row.Add("broker's processors", report.UnitCores, broke, nil)
	row.Add("client's processors", report.UnitCores, mine, nil)
	return errors.Join(t.deleteTopic(ctx, broker, fetchTopic), broker.Stop(), echo.Stop())
}

// echoLog starts a no-op server that serves as many bytes from memory as the broker's topic has.
func (t *Table) echoLog(bytes int64) (*host.Server, error) {
	return host.StartEcho(t.Dir, fmt.Sprintf("--partitions=%d", fetchPartitions),
		"--records="+number(bytes/fetchRecordBytes/fetchPartitions))
}

// readTail repeatedly reads the end of the topic over one connection, for the duration of a run.
func (t *Table) readTail(ctx context.Context, broker *host.Server) (bytes int64, took time.Duration,
	err error) {
	topic, err := load.OpenTopic(ctx, broker.Address, core.Version,
		load.TopicSpec{Name: fetchTopic})
	if err != nil {
		return 0, 0, err
	}
	to, err := topic.Offsets(ctx, core.Version, proto.OffsetKindLatest)
	if err != nil {
		return 0, 0, err
	}
	from := make([]int64, len(to))
	for p := range from {
		from[p] = max(to[p]-t.TailBytes/fetchRecordBytes/int64(len(to)), 0)
	}
	clock := load.NewClock()
	for took < t.Duration {
		account := ledger.NewSurvey()
		reading, err := load.OpenReading(ctx,
			load.ReadingSpec{Topic: topic, Version: core.Version, Connections: 1,
				InFlight: tailInFlight,
				From:     from, To: to, Account: account, Clock: clock})
		if err != nil {
			return 0, 0, err
		}
		start := time.Now()
		err = reading.Run(ctx)
		took += time.Since(start)
		bytes += reading.Tally().Bytes
		reading.Close()
		if err != nil {
			return 0, 0, err
		}
		if verdict := account.Verdict(); !verdict.Clean() {
			return 0, 0, fmt.Errorf("the log does not match the acknowledged records: %v", verdict)
		}
		if bytes == 0 {
			return 0, 0, errors.New("nothing was read")
		}
	}
	return bytes, took, nil
}

// deleteTopic deletes a topic that a row kept for all its runs. This matters with --brokers.
func (t *Table) deleteTopic(ctx context.Context, broker *host.Server, name string) error {
	topic, err := load.OpenTopic(ctx, broker.Address, core.Version, load.TopicSpec{Name: name})
	if err != nil {
		return err
	}
	return topic.Delete(ctx, broker.Address, core.Version)
}

// measureFetchSDK reads a log through the Go SDK, with and without reusing the records' memory.
func measureFetchSDK(ctx context.Context, t *Table, row *report.Row) error {
	broker, err := t.broker()
	if err != nil {
		return err
	}
	defer broker.Destroy()
	if err := t.fill(ctx, broker, t.FetchBytes, fillBatchRecords); err != nil {
		return fmt.Errorf("fill the log: %w", err)
	}
	echo, err := t.echoLog(t.FetchBytes)
	if err != nil {
		return err
	}
	defer echo.Destroy()
	keeping := []string{"consume", "--sdk", "--topic=" + fetchTopic}
	args := with(keeping, "--reuse")
	row.Commands = append(row.Commands, commandLine(args))
	var ceilings, shares, kept []float64
	var results []*report.Result
	for i := range t.Runs {
		memory, err := t.measure(ctx, runSpec{server: echo, args: args, keep: true})
		if err != nil {
			return fmt.Errorf("echo: %w", err)
		}
		result, err := t.measure(ctx, runSpec{server: broker, args: args, keep: true})
		if err != nil {
			return err
		}
		keeper, err := t.measure(ctx, runSpec{server: broker, args: keeping, keep: true})
		if err != nil {
			return err
		}
		results, kept = append(results, result), append(kept, keeper.RecordsPerSecond)
		ceilings, shares = append(ceilings, memory.RecordsPerSecond),
			append(shares, result.RecordsPerSecond/memory.RecordsPerSecond)
		t.progress(row, i, "%.0f records/s from the no-op server, %.0f records/s from the broker",
			memory.RecordsPerSecond, result.RecordsPerSecond)
	}
	row.Add(figureClient, report.UnitRecords,
		each(results, func(r *report.Result) float64 { return r.RecordsPerSecond }),
		thresholdOf(row.Name, figureClient))
	row.Add("echo ceiling and client", report.UnitRecords, ceilings, nil)
	row.Add(figureShare, report.UnitShare, shares, nil)
	row.Add("records that may be kept", report.UnitRecords, kept, nil)
	row.Add("bytes", report.UnitBytes,
		each(results, func(r *report.Result) float64 { return r.MegabytesPerSecond }), nil)
	cpuUse(row, results)
	brokerCPU(row, results)
	return errors.Join(t.deleteTopic(ctx, broker, fetchTopic), broker.Stop(), echo.Stop())
}
