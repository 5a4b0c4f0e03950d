package table

import (
	"cmp"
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

var (
	fetchFill = []string{"--durability=batch", fmt.Sprint("--batch-records=", fillBatchRecords)}
	coldArgs  = []string{"consume", "--topic=" + fetchTopic, "--connections=1"}
)

// measureFetchCold reads a log from the disk, after restarting the broker and dropping the page
// cache.
func measureFetchCold(ctx context.Context, t *Table, broker *host.Server, row *report.Row) error {
	file, err := t.openDisk(ctx, t.FileBytes)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := t.fill(ctx, broker, fetchTopic, fetchPartitions, t.FetchBytes, fetchFill...); err != nil {
		return err
	}
	addCommand(row, coldArgs)
	results, err := t.collect(row, func() (*report.Result, error) {
		raw, err := file.Measure(ctx, ceiling.Access{Operation: ceiling.Read, Bytes: readBytes, InFlight: directDepth},
			t.Duration)
		if err = cmp.Or(err, broker.RestartCold()); err != nil {
			return nil, err
		}
		result, err := t.measure(ctx, runSpec{server: broker, args: coldArgs, keep: true})
		if err != nil {
			return nil, err
		}
		row.Record(figureBroker, report.UnitBytes, result.MegabytesPerSecond)
		row.Record("raw reads of 1 MiB, 4 in flight", report.UnitBytes, raw.MegabytesPerSecond())
		row.Record("of the raw reads", report.UnitShare, result.MegabytesPerSecond/raw.MegabytesPerSecond())
		return result, nil
	})
	if err == nil {
		results.addCores(row)
		brokerCPU(row, results)
	}
	return err
}

// measureFetchTail repeatedly reads the newest records, which are in the broker's cache.
func measureFetchTail(ctx context.Context, t *Table, broker *host.Server, row *report.Row) error {
	echo, err := t.echoLog(t.TailBytes)
	if err != nil {
		return err
	}
	defer echo.Destroy()
	err = t.repeat(row, func() error {
		echoBytes, echoTook, err := t.readTail(ctx, echo)
		if err != nil {
			return fmt.Errorf("echo: %w", err)
		}
		if err := t.fill(ctx, broker, fetchTopic, fetchPartitions, t.TailBytes, fetchFill...); err != nil {
			return err
		}
		brokerBefore, clientBefore := broker.CPUTime(), report.CPUTime()
		bytes, took, err := t.readTail(ctx, broker)
		rate, echoRate := megabytes(bytes)/took.Seconds(), megabytes(echoBytes)/echoTook.Seconds()
		row.Record(figureBroker, report.UnitBytes, rate)
		row.Record("echo ceiling", report.UnitBytes, echoRate)
		row.Record(figureShare, report.UnitShare, rate/echoRate)
		row.Record(figureCPU, report.UnitCores, (broker.CPUTime()-brokerBefore).Seconds()/took.Seconds())
		row.Record("client's processors", report.UnitCores, (report.CPUTime()-clientBefore).Seconds()/took.Seconds())
		return err
	})
	return cmp.Or(err, t.deleteTopic(ctx, broker, fetchTopic), echo.Stop())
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
func measureFetchSDK(ctx context.Context, t *Table, broker *host.Server, row *report.Row) error {
	if err := t.fill(ctx, broker, fetchTopic, fetchPartitions, t.FetchBytes, fetchFill...); err != nil {
		return err
	}
	echo, err := t.echoLog(t.FetchBytes)
	if err != nil {
		return err
	}
	defer echo.Destroy()
	keeping := []string{"consume", "--sdk", "--topic=" + fetchTopic}
	args := with(keeping, "--reuse")
	addCommand(row, args)
	all, err := t.alternate(ctx, row, runSpec{label: "from the no-op server", server: echo, args: args, keep: true},
		runSpec{label: "from the broker", server: broker, args: args, keep: true},
		runSpec{label: "without ConsumerReuse", server: broker, args: keeping, keep: true})
	if err != nil {
		return err
	}
	noOp, reusing, kept := all[0], all[1], all[2]
	reusing.add(row, figureClient, recordRate)
	noOp.add(row, "echo ceiling and client", recordRate)
	reusing.addRatio(row, figureShare, noOp)
	kept.add(row, "records that may be kept", recordRate)
	reusing.add(row, "bytes", byteRate)
	reusing.addCores(row)
	brokerCPU(row, reusing)
	return errors.Join(t.deleteTopic(ctx, broker, fetchTopic), echo.Stop())
}
