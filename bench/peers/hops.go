package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/pulsemq/pulsemq/bench/load"
	"github.com/pulsemq/pulsemq/bench/report"
)

// hopWait limits the wait for a run's first and last messages together.
const hopWait = 30 * time.Second

var errFellBehind = errors.New("fell behind by a second's worth of messages")

// A hopPath is a broker with one producer and one consumer or worker.
type hopPath struct {
	name  string
	start func(context.Context, *fixture) (hopClients, error)
}

// hopClients are connected to a new broker. Their fixture closes them.
type hopClients struct {
	version string
	// send returns when the broker has acknowledged the message. It is called concurrently.
	send func(ctx context.Context, message []byte) error
	// receive passes one message at a time to handle and then acks it, until ctx is done.
	receive func(ctx context.Context, handle func(message []byte)) error
	// ready, if set, waits until the consumers that receive has started can get messages.
	ready func(context.Context) error
}

var (
	ourHops  = []hopPath{{"PulseMQ stream", onBroker(hopTopic.stream)}, {"PulseMQ queue", onBroker(hopTopic.queue)}}
	peerHops = []hopPath{{"Redis streams", startRedisHop}, {"NATS JetStream", startJetStreamHop}}
	hopPaths = slices.Concat(ourHops, peerHops)
)

// hopLoad is the load of one run.
type hopLoad struct {
	rate             int // messages per second
	warmup, duration time.Duration
	stallsAllowed    bool // a backlog doesn't end the run
	// during, if set, runs after the warmup and must return within duration. The load ends with it, and
	// repeated deliveries are counted instead of failing the run.
	during func(context.Context) error
	// aroundSteady, if set, must call run, which sends and receives the messages after the warmup.
	aroundSteady func(run func()) error
}

// checkHopRate checks the flag -rate. A run keeps a few bytes for every message that it may send.
func checkHopRate(rate int) error {
	if rate < 10 || rate > 10_000 {
		return fmt.Errorf("-rate %d: must be from 10 to 10000", rate)
	}
	return nil
}

// hopPhase is the result of a warmup or of the steady state. Its latency is nil unless it completed.
type hopPhase struct {
	rate    float64 // messages that arrived per second
	latency *report.Latency
	repeats int // deliveries of messages that had already arrived
}

// declareHops is the suite that measures the time from a send until a consumer has the message.
func declareHops(flags *flag.FlagSet) func(context.Context, *fixture) error {
	rates := flags.String("rates", "200,2500,10000", "`list` of rates in messages per second")
	duration := flags.Duration("duration", 5*time.Second, "duration of each run")
	warmup := flags.Duration("warmup", time.Second, "duration of the warmup before each run, which is reported separately")
	return func(ctx context.Context, f *fixture) error {
		var loads []hopLoad
		for _, text := range list(*rates, ",") {
			rate, err := strconv.Atoi(text)
			if err != nil || rate < 10 || rate > 100_000 {
				return fmt.Errorf("-rates %s: must be a whole number from 10 to 100000", text)
			}
			loads = append(loads, hopLoad{rate: rate, warmup: *warmup, duration: *duration})
		}
		if _, err := exec.LookPath(redisServer); err != nil {
			return fmt.Errorf("%w; install Redis first", err)
		}
		f.report.Duration = duration.Seconds()
		for _, l := range loads {
			complete := len(f.report.Rows)
			if err := l.compare(ctx, f, hopPaths); err != nil {
				// Otherwise this rate's missing runs would be published as having fallen behind.
				f.report.Rows = f.report.Rows[:complete]
				return err
			}
		}
		for _, ours := range ourHops {
			for _, peer := range peerHops {
				f.addRatios(ours.name, peer.name)
			}
		}
		return nil
	}
}

func (l hopLoad) row(percentile string) string {
	return report.Grouped(int64(l.rate)) + "/s, " + percentile
}

// compare lets the paths take turns. A run that falls behind has no figures, because its latency
// would only measure the backlog.
func (l hopLoad) compare(ctx context.Context, f *fixture, paths []hopPath) error {
	for _, path := range slices.Repeat(paths, f.runs) {
		if err := f.nestedRun(func(f *fixture) error {
			clients, err := path.start(ctx, f)
			if err != nil {
				return err
			}
			if row := f.report.Row(l.row("p50")); clients.version != "" && !slices.Contains(row.Notes, clients.version) {
				row.Notes = append(row.Notes, clients.version)
			}
			syscall.Sync() // so that the previous run's writes don't slow this one
			f.steal.EndSetup()
			warmup, steady, err := l.run(ctx, clients)
			if warmup.latency != nil {
				f.report.Row(l.row("p99")).RecordWarmup(path.name, warmup.rate, warmup.latency)
			}
			if errors.Is(err, errFellBehind) {
				fmt.Fprintf(f.log, "%s at %d/s %v\n", path.name, l.rate, err)
				row := f.report.Row(l.row("p99"))
				row.Notes = append(row.Notes, fmt.Sprint(path.name, " ", err))
				return nil
			} else if err == nil {
				f.record(l.row("p50"), path.name, report.UnitMillis, steady.latency.P50)
				f.record(l.row("p99"), path.name, report.UnitMillis, steady.latency.P99)
			}
			return err
		}); err != nil {
			return fmt.Errorf("%s at %d/s: %w", path.name, l.rate, err)
		}
	}
	return nil
}

// run sends each message from its own goroutine, so a slow send doesn't delay the next one. It fails
// unless every message is acknowledged and arrives once. The steady state starts when all of the
// warmup's messages have arrived, so that it inherits no backlog.
func (l hopLoad) run(ctx context.Context, c hopClients) (warmup, steady hopPhase, err error) {
	ctx, expire := context.WithTimeoutCause(ctx, l.warmup+l.duration+hopWait, errors.New("a message did not arrive"))
	defer expire()
	ctx, fail := context.WithCancelCause(ctx)
	warmupCount := int(float64(l.rate) * l.warmup.Seconds())
	steadyCount := max(int(float64(l.rate)*l.duration.Seconds()), 1)
	clock, seen := load.NewClock(), make([]bool, 1+warmupCount+steadyCount)
	arrived := make(chan int64, len(seen)) // each message's latency
	var receiving, sending sync.WaitGroup
	repeats := 0
	receiving.Go(func() {
		fail(c.receive(ctx, func(message []byte) {
			number := int(binary.BigEndian.Uint64(message[jobNumberAt:]))
			if seen[number] {
				if repeats++; l.during == nil {
					fail(fmt.Errorf("message %d arrived twice", number))
				}
				return
			}
			seen[number] = true
			arrived <- clock() - int64(binary.BigEndian.Uint64(message[jobDueAt:]))
		}))
	})
	send := func(number int) {
		message := make([]byte, recordBytes)
		binary.BigEndian.PutUint64(message[jobNumberAt:], uint64(number))
		binary.BigEndian.PutUint64(message[jobDueAt:], uint64(clock()))
		if err := c.send(ctx, message); err != nil {
			fail(err)
		}
	}
	phase := func(first, countMax int, during func(context.Context) error) hopPhase {
		began, latencies, count := time.Now(), load.NewLatency(), 0
		if err := repeatDuring(ctx, l.rate, countMax, during, func(sent int) {
			if count++; sent-len(arrived) > l.rate && !l.stallsAllowed {
				fail(errFellBehind)
			}
			sending.Go(func() { send(first + sent) })
		}); err != nil {
			fail(err)
		}
		defer sending.Wait()
		if count == 0 || ctx.Err() != nil {
			return hopPhase{}
		}
		for range count {
			select {
			case latency := <-arrived:
				load.Record(latencies, latency)
			case <-ctx.Done():
				return hopPhase{}
			}
		}
		seconds := max(time.Since(began).Seconds(), float64(count)/float64(l.rate)) // at least its schedule
		return hopPhase{rate: float64(count) / seconds, latency: report.LatencyOf(latencies)}
	}
	if c.ready != nil {
		if err := c.ready(ctx); err != nil {
			fail(nil)
			receiving.Wait()
			return warmup, steady, fmt.Errorf("wait for the consumers: %w (%w)", err, context.Cause(ctx))
		}
	}
	phase(0, 1, nil) // this message's arrival shows that the consumer is ready
	warmup = phase(1, warmupCount, nil)
	runSteady := func() { steady = phase(1+warmupCount, steadyCount, l.during) }
	if l.aroundSteady == nil {
		runSteady()
	} else {
		err = l.aroundSteady(runSteady)
	}
	err = cmp.Or(context.Cause(ctx), err)
	fail(nil)
	receiving.Wait()
	steady.repeats = repeats
	return warmup, steady, err
}

// repeatDuring is like load.Repeat. If there is an operation, it starts after the first call, and the
// calls end when it returns.
func repeatDuring(ctx context.Context, rate, count int, operation func(context.Context) error, do func(int)) error {
	if operation == nil {
		return load.Repeat(ctx, rate, count, do)
	}
	var operating sync.WaitGroup
	defer operating.Wait()
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	finished := errors.New("finished")
	err := load.Repeat(ctx, rate, count, func(number int) {
		if do(number); number == 0 {
			operating.Go(func() { end(cmp.Or(operation(ctx), finished)) })
		}
	})
	if errors.Is(err, finished) {
		return nil
	}
	return cmp.Or(err, fmt.Errorf("the operation took more than %d s", count/rate))
}
