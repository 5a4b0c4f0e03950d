package table

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"sync"

	"github.com/pulsemq/pulsemq/bench/fakes3"
	"github.com/pulsemq/pulsemq/bench/ledger"
	"github.com/pulsemq/pulsemq/bench/load"
	"github.com/pulsemq/pulsemq/bench/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// outageReaders is the number of consumers that wait for the hung bucket.
const outageReaders = 100

// tenthOfHighest returns a tenth of the rate at which an untiered topic can be written, in records
// per second. It keeps the topic, because deleting it would keep the disk busy during the next run.
func (s *deployment) tenthOfHighest(ctx context.Context) (int64, error) {
	run := s.filling(s.newTopic(), s.FetchBytes)
	run.args = with(run.args, "--partitions="+number(tieredPartitions))
	result, err := s.measure(ctx, run)
	if err != nil {
		return 0, err
	}
	return max(int64(result.RecordsPerSecond/10), 1000), nil
}

// pacedProducer creates a topic, and returns a run that writes to it at a rate.
func (s *deployment) pacedProducer(ctx context.Context, config map[string]string, rate int64) (runSpec, error) {
	topic := pulsemq.TopicSpec{Name: s.newTopic(), Partitions: tieredPartitions, Config: config}
	args := []string{"produce", "--topic=" + topic.Name, "--record-size=256", "--batch-records=100",
		"--connections=1", "--in-flight=256", "--rate=" + number(rate)}
	return runSpec{server: s.server, keep: true, countOnly: true, args: lasting(args, s.Duration)},
		s.create(ctx, topic)
}

// latencyBeside measures a producer while readers run, and stops them when it has finished.
func (s *deployment) latencyBeside(ctx context.Context, producer runSpec, readers ...load.ReadingSpec) (*report.Latency, error) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(max(mixedProcs, runtime.GOMAXPROCS(0))))
	produce, err := s.prepare(ctx, producer)
	if err != nil {
		return nil, err
	}
	var running sync.WaitGroup
	defer running.Wait()
	during, stop := context.WithCancelCause(ctx)
	defer stop(load.ErrEnough)
	errs := make([]error, len(readers))
	for i, spec := range readers {
		reading, err := load.OpenReading(ctx, spec)
		if err != nil {
			return nil, err
		}
		running.Go(func() {
			defer reading.Close()
			if err := reading.Run(during); !errors.Is(err, load.ErrEnough) {
				errs[i] = err
			}
		})
	}
	result, err := produce(ctx)
	stop(load.ErrEnough)
	running.Wait()
	if err = errors.Join(err, errors.Join(errs...)); err != nil {
		return nil, err
	}
	return result.Latency, nil
}

// reader describes a consumer that starts at a fraction of each of a topic's partitions.
func (s *deployment) reader(ctx context.Context, name string, fraction float64) (load.ReadingSpec, error) {
	topic, err := load.OpenTopic(ctx, s.server.Address, core.Version, load.TopicSpec{Name: name})
	if err != nil {
		return load.ReadingSpec{}, err
	}
	from, err := topic.Offsets(ctx, core.Version, proto.OffsetKindLatest)
	for p := range from {
		from[p] = int64(float64(from[p]/fillBatchRecords)*fraction) * fillBatchRecords
	}
	return load.ReadingSpec{Topic: topic, Version: core.Version, Connections: 1, InFlight: 1, From: from,
		Account: ledger.NewSurvey(), Clock: load.NewClock()}, err
}

// measureTieredLatency measures a producer alone, next to a local replay, and with tiered storage for
// both. The second shows how much of the slowdown any replay causes.
func measureTieredLatency(ctx context.Context, t *Table, row *report.Row) error {
	return t.repeat(row, func() error {
		return t.onDeployment(ctx, nil, func(s *deployment) error {
			rate, err := s.tenthOfHighest(ctx)
			if err != nil {
				return err
			}
			bytes := int64(2.2 * float64(rate*fetchRecordBytes) * t.Duration.Seconds()) // for a warmup and a run
			if err := s.createHistory(ctx, tieredPartitions, bytes); err != nil {
				return err
			}
			err = s.createFilled(ctx, pulsemq.TopicSpec{Name: fetchTopic, Partitions: tieredPartitions}, bytes)
			if err = errors.Join(err, s.server.DropCaches()); err != nil {
				return err
			}
			alone, aloneErr := s.latencyWithReplay(ctx, nil, "", rate)
			local, localErr := s.latencyWithReplay(ctx, nil, fetchTopic, rate)
			remote, remoteErr := s.latencyWithReplay(ctx, tieredDefaults, historyTopic, rate)
			if err := cmp.Or(aloneErr, localErr, remoteErr); err != nil {
				return err
			}
			recordLatencies(row, alone, remote, rate)
			row.Record("p99 untiered, with a local replay", report.UnitMillis, local.P99)
			return nil
		})
	})
}

// latencyWithReplay measures a producer while a topic, unless it is "", is read at the same rate. The
// warmup reads the first half of that topic, and the run reads the second half.
func (s *deployment) latencyWithReplay(ctx context.Context, config map[string]string, topic string,
	rate int64) (latency *report.Latency, err error) {
	producer, err := s.pacedProducer(ctx, config, rate)
	if err != nil {
		return nil, err
	}
	for _, fraction := range []float64{0, 0.5} {
		var readers []load.ReadingSpec
		if topic != "" {
			reader, err := s.reader(ctx, topic, fraction)
			if err != nil {
				return nil, err
			}
			reader.Rate = float64(rate)
			readers = append(readers, reader)
		}
		if latency, err = s.latencyBeside(ctx, producer, readers...); err != nil {
			return nil, err
		}
	}
	return latency, nil
}

// measureOutageLatency compares an untiered producer with a tiered one whose bucket hangs.
func measureOutageLatency(ctx context.Context, t *Table, row *report.Row) error {
	return t.repeat(row, func() error {
		return t.onFakeS3(ctx, fakes3.Speed{}, func(s *deployment, bucket *fakes3.Server) error {
			rate, err := s.tenthOfHighest(ctx)
			if err != nil {
				return err
			}
			if err := s.createHistory(ctx, 1, min(t.FetchBytes, 2*outageReaders<<20)); err != nil {
				return err
			}
			readers := make([]load.ReadingSpec, outageReaders)
			for n := range readers {
				// They start in the older half, which is offloaded, and ask the broker to wait.
				if readers[n], err = s.reader(ctx, historyTopic, float64(n)/outageReaders/2); err != nil {
					return err
				}
				readers[n].Follow = true
			}
			baseline, err := s.latencyWithReplay(ctx, nil, "", rate)
			if err != nil {
				return err
			}
			producer, err := s.pacedProducer(ctx, tieredDefaults, rate)
			if err != nil {
				return err
			}
			bucket.Hung.Store(true)
			if _, err := s.latencyBeside(ctx, producer, readers...); err != nil { // the warmup
				return err
			}
			latency, err := s.latencyBeside(ctx, producer, readers...)
			if err == nil {
				recordLatencies(row, baseline, latency, rate)
			}
			return err
		})
	})
}

func recordLatencies(row *report.Row, alone, loaded *report.Latency, rate int64) {
	row.Record(figureP99Slowdown, report.UnitShare, loaded.P99/alone.P99)
	row.Record("producer", report.UnitRecords, float64(rate))
	row.Record("p50", report.UnitMillis, loaded.P50)
	row.Record("p50 alone", report.UnitMillis, alone.P50)
	row.Record(figureP99, report.UnitMillis, loaded.P99)
	row.Record("p99 alone", report.UnitMillis, alone.P99)
}
