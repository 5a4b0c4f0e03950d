package main

import (
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"runtime"
	"syscall"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"golang.org/x/sync/errgroup"

	"github.com/pulsemq/pulsemq/bench/load"
	"github.com/pulsemq/pulsemq/bench/report"
)

// The workloads of `peers rabbitmq`.
const (
	queueLive  = "Producing and working, jobs/s"
	queueP50   = "End-to-end p50 at half of RabbitMQ's peak, ms"
	queueP99   = "End-to-end p99 at half of RabbitMQ's peak, ms"
	queueFill  = "Filling the backlog, jobs/s"
	queueDrain = "Draining the backlog, jobs/s"
)

var queueWorkloads = []string{queueLive, queueP50, queueP99, queueFill, queueDrain}

// queueNodes are the cluster sizes. Every node has a replica of every queue.
var queueNodes = []int{1, 3}

func queueRow(nodes int, workload string) string { return fmt.Sprintf("%d-node: %s", nodes, workload) }

// A jobQueue is a durable queue with one producer.
type jobQueue interface {
	// send sends a job without waiting for its confirmation, unless the window is full.
	send(ctx context.Context, job []byte) error
	// flush waits until every job is confirmed.
	flush(ctx context.Context) error
	// work runs a worker that acks each job, until handle reports the last one.
	work(ctx context.Context, handle func(job []byte) (last bool)) error
}

// A job starts with its number, its scheduled send time, and a byte that is 1 in the last job.
const jobNumberAt, jobDueAt, jobLastAt = 0, 8, 16

// queueSuite holds the options of `peers rabbitmq`.
type queueSuite struct {
	rabbitMQ                string
	queues, window, backlog int
	duration                time.Duration
}

// declareQueues is the suite that compares queue groups with RabbitMQ's quorum queues.
func declareQueues(flags *flag.FlagSet) func(context.Context, *fixture) error {
	var s queueSuite
	flags.StringVar(&s.rabbitMQ, "rabbitmq", "bin/rabbitmq", "`directory` with bin/rabbitmq-server and bin/epmd")
	flags.IntVar(&s.queues, "queues", runtime.NumCPU(), "number of queues, each with one producer and one worker")
	flags.IntVar(&s.window, "window", 2000, "a producer's unconfirmed jobs, and a worker's prefetch")
	flags.IntVar(&s.backlog, "backlog", 1e6, "jobs in the backlog of all queues together")
	flags.DurationVar(&s.duration, "duration", 10*time.Second, "duration of each run without a backlog")
	return func(ctx context.Context, f *fixture) (failed error) {
		f.report.Duration = s.duration.Seconds()
		for _, nodes := range queueNodes {
			err := s.measure(ctx, f, nodes, nameRabbitMQ, s.startRabbitMQ)
			if err == nil {
				err = s.measure(ctx, f, nodes, namePulseMQ, s.startPulseMQ)
			}
			failed = errors.Join(failed, err)
		}
		f.addRatios(namePulseMQ, nameRabbitMQ)
		return failed
	}
}

// measure runs all workloads on one broker. RabbitMQ must be first, because its peak sets the fixed rate.
func (s *queueSuite) measure(ctx context.Context, f *fixture, nodes int, name string,
	start func(context.Context, *turn) ([]jobQueue, error)) error {
	return f.nested(func(f *fixture) error {
		queues, err := start(ctx, &turn{fixture: f, nodes: nodes})
		run := func(l jobLoad) (r jobResult) {
			if err == nil {
				r, err = l.run(ctx, queues)
			}
			return r
		}
		record := func(workload, unit string, value float64) {
			if err == nil {
				f.record(queueRow(nodes, workload), name, unit, value)
			}
		}
		repeat := func(runs int, do func()) {
			for i := 0; i < runs && err == nil; i++ {
				err = f.filterSteal(func() error { do(); return err })
			}
		}
		if warmup := run(jobLoad{duration: s.duration / 2, ahead: 2 * s.window}); err == nil {
			f.report.Row(queueRow(nodes, queueLive)).RecordWarmup(name, warmup.rate, nil)
		}
		repeat(f.runs, func() {
			record(queueLive, report.UnitRecords, run(jobLoad{duration: s.duration, ahead: 2 * s.window}).rate)
		})
		half := report.Median(f.values(queueRow(nodes, queueLive), nameRabbitMQ)) / 2
		repeat(f.runs, func() {
			r := run(jobLoad{duration: s.duration, ahead: 2 * s.window, rate: half / float64(s.queues)})
			record(queueP50, report.UnitMillis, r.latency.P50)
			record(queueP99, report.UnitMillis, r.latency.P99)
		})
		backlog := max(s.backlog/s.queues, 1)
		repeat(1, func() {
			record(queueFill, report.UnitRecords, run(jobLoad{fill: backlog}).rate)
			record(queueDrain, report.UnitRecords, run(jobLoad{drain: true}).rate)
		})
		if err != nil {
			return fmt.Errorf("%s: %w", queueRow(nodes, name), err)
		}
		f.report.Row(queueRow(nodes, queueDrain)).Workload = report.Grouped(int64(backlog*s.queues)) + " jobs"
		return nil
	})
}

// jobLoad is the load on each queue in one run. Exactly one of fill, drain and duration is set.
type jobLoad struct {
	fill     int           // only produce, this many jobs
	drain    bool          // only work
	duration time.Duration // produce and work
	ahead    int           // with duration, limits the jobs that the worker has not received yet
	rate     float64       // jobs per second; 0 is unlimited
}

type jobResult struct {
	rate    float64        // of all queues together
	latency report.Latency // only at a fixed rate
}

// run fails if a job is not confirmed, is lost, or arrives twice before the last one.
func (l jobLoad) run(ctx context.Context, queues []jobQueue) (r jobResult, err error) {
	ctx, cancel := context.WithTimeout(ctx, l.duration+10*time.Minute)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	syscall.Sync() // so that the previous run's writes don't slow this one
	start := time.Now()
	var runs []*jobRun
	for _, q := range queues {
		one := &jobRun{jobLoad: l, queue: q, start: start, waiting: make(chan struct{}, l.ahead),
			latencies: load.NewLatency()}
		runs = append(runs, one)
		if !l.drain {
			group.Go(func() error { return one.produce(ctx) })
		}
		if l.fill == 0 {
			group.Go(func() error { return one.work(ctx) })
		}
	}
	err = group.Wait()
	took, latencies := time.Since(start), load.NewLatency()
	for _, one := range runs {
		r.rate += float64(max(one.received, l.fill)) / took.Seconds()
		latencies.Merge(one.latencies)
	}
	if latency := report.LatencyOf(latencies); latency != nil {
		r.latency = *latency
	}
	return r, err
}

// jobRun is a run on one queue.
type jobRun struct {
	jobLoad
	queue     jobQueue
	start     time.Time
	waiting   chan struct{} // has an element for each job that is sent but not received
	received  int
	latencies *hdrhistogram.Histogram
}

func (r *jobRun) produce(ctx context.Context) error {
	job := make([]byte, recordBytes)
	for number := 0; job[jobLastAt] == 0; number++ {
		due := time.Since(r.start)
		if r.rate > 0 {
			due = time.Duration(float64(number) / r.rate * 1e9)
			time.Sleep(due - time.Since(r.start))
		}
		binary.BigEndian.PutUint64(job[jobNumberAt:], uint64(number))
		binary.BigEndian.PutUint64(job[jobDueAt:], uint64(due))
		if number+1 >= r.fill && due >= r.duration {
			job[jobLastAt] = 1
		}
		if r.ahead > 0 {
			select {
			case r.waiting <- struct{}{}:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if err := r.queue.send(ctx, job); err != nil {
			return err
		}
	}
	return r.queue.flush(ctx)
}

func (r *jobRun) work(ctx context.Context) error {
	var wrong error
	var seen []bool // by number, because a queue may reorder jobs
	total := 0
	err := r.queue.work(ctx, func(job []byte) bool {
		number := int(binary.BigEndian.Uint64(job[jobNumberAt:]))
		for len(seen) <= number {
			seen = append(seen, false)
		}
		if seen[number] {
			wrong = fmt.Errorf("job %d was delivered twice", number)
			return true
		}
		if seen[number] = true; job[jobLastAt] == 1 {
			total = number + 1
		}
		r.received++
		if r.ahead > 0 {
			<-r.waiting
		}
		// The first tenth of the run is left out, because the worker is still starting.
		if due := time.Duration(binary.BigEndian.Uint64(job[jobDueAt:])); r.rate > 0 && due > r.duration/10 {
			load.Record(r.latencies, int64(time.Since(r.start)-due))
		}
		return r.received == total
	})
	return errors.Join(wrong, err)
}
