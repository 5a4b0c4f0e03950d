package loop

import (
	"sync"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// jobsPerShardMax limits a shard's jobs that are queued, running or not yet handed back.
	jobsPerShardMax = 64

	// jobsMax limits the jobs waiting for a worker, across all shards.
	jobsMax = 1024
)

// Pool is the bounded worker pool of a node.
type Pool struct {
	queue   chan shardJob
	long    chan shardJob // for long-running jobs
	waiting sync.WaitGroup
}

// longJob is a job that can run for minutes, such as a compaction pass. These jobs have their own
// workers, a quarter as many as the others, so they never delay a state file or an index load.
type longJob interface{ LongRunning() }

// shardJob is a job and the shard to hand it back to.
type shardJob struct {
	job     core.Job
	workers *Workers
}

// WorkersFor returns the size of the worker pool for a number of CPUs.
func WorkersFor(cpus int) int { return max(1, cpus/2) }

// NewPool starts the workers.
func NewPool(workers int) *Pool { return newPool(workers, jobsMax) }

func newPool(workers, queueMax int) *Pool {
	p := &Pool{queue: make(chan shardJob, queueMax)}
	if workers == 0 { // a stepwise node runs all jobs itself
		return p
	}
	for range workers {
		p.waiting.Go(func() { work(p.queue) })
	}
	p.long = make(chan shardJob, queueMax)
	for range max(workers/4, 1) {
		p.waiting.Go(func() { work(p.long) })
	}
	return p
}

func work(queue chan shardJob) {
	for j := range queue {
		j.run()
	}
}

func (j shardJob) run() {
	j.job.Run()
	j.workers.done(j.job)
}

// Close waits for the accepted jobs to finish. No shard may submit jobs afterward.
func (p *Pool) Close() {
	close(p.queue)
	if p.long != nil {
		close(p.long)
	}
	p.waiting.Wait()
}

// Workers is one shard's port to the pool. Jobs are rare and long, so taking a lock when one
// finishes has no measurable cost.
type Workers struct {
	pool  *Pool
	waker core.Waker

	inFlight int // shard's thread only: submitted and not handed back
	requests int // how many of those are requests to the bucket

	mu       sync.Mutex
	finished []core.Job
	spare    []core.Job
}

// Workers returns one shard's interface to the pool. The waker must be that shard's.
func (p *Pool) Workers(waker core.Waker) *Workers { return &Workers{pool: p, waker: waker} }

// Submit queues the job, or returns false if the queue or the shard's share of it is full.
func (w *Workers) Submit(job core.Job) bool {
	if w.inFlight-w.requests >= jobsPerShardMax {
		return false
	}
	queue := w.pool.queue
	if _, long := job.(longJob); long && w.pool.long != nil {
		queue = w.pool.long
	}
	select {
	case queue <- shardJob{job, w}:
		w.inFlight++
		return true
	default:
		return false
	}
}

func (w *Workers) done(job core.Job) {
	w.mu.Lock()
	w.finished = append(w.finished, job)
	w.mu.Unlock()
	w.waker.Kick()
}

// reap passes every finished job to the callback, and returns the number of jobs.
func (w *Workers) reap(each func(core.Job)) int {
	if w.inFlight == 0 {
		return 0
	}
	w.mu.Lock()
	jobs := w.finished
	w.finished = w.spare[:0]
	w.mu.Unlock()
	w.inFlight -= len(jobs)
	for _, job := range jobs {
		if _, ok := job.(finishedRequest); ok {
			w.requests--
		}
	}
	for i, job := range jobs {
		jobs[i] = nil
		each(job)
	}
	w.spare = jobs
	return len(jobs)
}

// ready reports whether a reap would find something.
func (w *Workers) ready() bool {
	if w.inFlight == 0 {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.finished) > 0
}
