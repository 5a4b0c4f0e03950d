package table

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/pulsemq/pulsemq/bench/ceiling"
	"github.com/pulsemq/pulsemq/bench/host"
	"github.com/pulsemq/pulsemq/bench/load"
	"github.com/pulsemq/pulsemq/bench/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	ladderPartitions  = 16
	ladderRecordBytes = 256

	// Up to ladderRequestRate records a second are sent one by one. Above that the batches grow, as a
	// producer's do, up to ladderBatchMax records.
	ladderRequestRate = 10_000
	ladderBatchMax    = 1000

	// Segments roll and expire ladderRolls times in each step, or sooner at high rates, so that the
	// topic stays below 6 GiB.
	ladderRolls          = 6
	ladderSegmentBytes   = 64 << 20
	ladderRetentionBytes = 256 << 20

	// ladderFileBytes is the size of the test file for the disk baseline.
	ladderFileBytes = 64 << 20
)

// Ladder measures a broker at fixed rates, while segments roll and retention deletes them.
type Ladder struct {
	Bench // Duration is the length of each step
}

// Climb runs one step for each rate, alongside the no-op server and the raw disk. It ends after the
// first step that the broker can't sustain.
func (l *Ladder) Climb(ctx context.Context, rates []float64) (*report.Ladder, error) {
	echo, err := host.StartEcho(l.Dir, "--partitions", number(ladderPartitions))
	if err != nil {
		return nil, err
	}
	defer echo.Destroy()
	file, err := l.openDisk(ctx, ladderFileBytes)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return l.run(ctx, rates, func(step *report.LadderStep) (err error) {
		spec := runSpec{server: echo, args: ladderArgs(step.Offered), noOp: true}
		step.NoOpWarmup, step.NoOp, err = l.hold(ctx, spec, step.BrokerWarmup != nil)
		if err != nil {
			return err
		}
		batch := ceiling.Align(ladderBatch(step.Offered) * (ladderRecordBytes + recordOverhead))
		disk, err := file.Measure(ctx, ceiling.Access{Operation: ceiling.WriteSync, Bytes: batch, InFlight: 1},
			l.Duration/ladderRolls)
		if err == nil {
			step.Disk = report.LatencyOf(disk.Latency)
		}
		return err
	})
}

// Soak runs steps at one rate. It returns them with an error if one can't be sustained, or if latency
// or memory drifts.
func (l *Ladder) Soak(ctx context.Context, rate float64, steps int) (*report.Ladder, error) {
	out, err := l.run(ctx, slices.Repeat([]float64{rate}, steps), func(*report.LadderStep) error { return nil })
	if err != nil {
		return out, err
	}
	if last := &out.Steps[len(out.Steps)-1]; !last.Sustained() {
		return out, fmt.Errorf("step %d %s", len(out.Steps), last.Verdict())
	}
	return out, out.Drift()
}

// run measures the rates on one topic. After an error, it also returns the steps so far.
func (l *Ladder) run(ctx context.Context, rates []float64, addBaselines func(*report.LadderStep) error) (*report.Ladder, error) {
	out := &report.Ladder{Environment: report.NewEnvironment(core.Version, l.Dir)}
	return out, l.withClient(ctx, []string{"--set", "storage.retention-interval=1s"}, func(broker *host.Server, client *pulsemq.Client) (err error) {
		period := strconv.FormatInt(max(l.Duration/ladderRolls, time.Second).Milliseconds(), 10)
		topic := pulsemq.TopicSpec{Name: l.newTopic(), Partitions: ladderPartitions, Config: map[string]string{
			proto.TopicConfigDurability: "sync",
			proto.TopicConfigSegmentMs:  period, proto.TopicConfigSegmentBytes: number(ladderSegmentBytes),
			proto.TopicConfigRetentionMs: period, proto.TopicConfigRetentionBytes: number(ladderRetentionBytes)}}
		if _, err := client.Admin().CreateTopic(ctx, topic); err != nil {
			return err
		}
		defer func() {
			_, deleteErr := client.Admin().DeleteTopic(context.WithoutCancel(ctx), topic.Name)
			err = errors.Join(err, deleteErr)
		}()
		for i, rate := range rates {
			// A higher rate uses memory that the broker has not touched yet, so it needs its own warmup.
			step, err := l.step(ctx, broker, topic.Name, rate, i == 0 || rate != rates[i-1])
			if err == nil {
				err = addBaselines(&step)
			}
			if err != nil {
				return fmt.Errorf("at %.0f records/s: %w", rate, err)
			}
			out.Steps, out.Environment.Broker = append(out.Steps, step), *l.seen
			out.Environment.Steal = l.Steal.Counts
			l.logf("step %d of %d, %s records/s: %s", len(out.Steps), len(rates), report.Grouped(int64(rate)), step.Verdict())
			if !step.Sustained() {
				break
			}
		}
		return nil
	})
}

// step measures the broker at one rate.
func (l *Ladder) step(ctx context.Context, broker *host.Server, name string, rate float64,
	warmUp bool) (step report.LadderStep, err error) {
	step = report.LadderStep{Offered: rate, Seconds: l.Duration.Seconds()}
	if step.BrokerWarmup, step.Broker, err = l.hold(ctx, ladderSpec(broker, name, rate), warmUp); err != nil {
		return step, err
	}
	if step.Stored, err = broker.StoredBytes(); err != nil {
		return step, err
	}
	topic, err := load.OpenTopic(ctx, broker.Address, core.Version, load.TopicSpec{Name: name})
	if err != nil {
		return step, err
	}
	starts, err := topic.Offsets(ctx, core.Version, proto.OffsetKindEarliest)
	for _, start := range starts {
		step.Deleted += start
	}
	return step, err
}

// hold runs a load for the length of a step, after an optional warmup.
func (l *Ladder) hold(ctx context.Context, s runSpec, warmUp bool) (warmup, steady *report.Result, err error) {
	if warmUp {
		if warmup, err = l.measureWarmup(ctx, s); err != nil {
			return nil, nil, err
		}
	}
	s.args = lasting(s.args, l.Duration)
	steady, err = l.measureFiltered(ctx, s)
	return warmup, steady, err
}

// ladderSpec checks only the end offsets, because retention deletes the records during the run.
func ladderSpec(broker *host.Server, topic string, rate float64) runSpec {
	return runSpec{server: broker, args: with(ladderArgs(rate), "--topic="+topic), keep: true, countOnly: true}
}

func ladderArgs(rate float64) []string {
	return []string{"produce", "--connections=8", "--in-flight=1024", fmt.Sprint("--partitions=", ladderPartitions),
		fmt.Sprint("--record-size=", ladderRecordBytes), fmt.Sprint("--batch-records=", ladderBatch(rate)),
		fmt.Sprintf("--rate=%.0f", rate)}
}

func ladderBatch(rate float64) int {
	return int(min(math.Ceil(rate/ladderRequestRate), ladderBatchMax))
}
