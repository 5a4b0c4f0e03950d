package loop

import (
	"sync"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/thread"
)

const (
	// jobsPerShardMax limits a shard's jobs of one class that are queued, running or not yet handed
	// back.
	jobsPerShardMax = 64

	// jobsMax limits the jobs of one class that wait for a worker, across all shards.
	jobsMax = 1024
)

// jobClass selects the queue and the workers of a job. No job waits for a job of another class.
type jobClass uint8

const (
	classCompute    jobClass = iota // work on memory, such as decompression
	classAwaited                    // file work that a request may be waiting for
	classBackground                 // other file work, which may sleep until the disk has time
	classLong                       // work that can take minutes
	jobClasses

	// classBucket marks a finished request to the bucket, which needed no worker.
	classBucket = jobClasses
)

// fileJob is a job that blocks on files.
type fileJob interface {
	// Awaited reports whether a request may be waiting for the job.
	Awaited() bool
}

// longJob is a job that can run for minutes, such as a compaction pass.
type longJob interface{ LongRunning() }

func classOf(job core.Job) jobClass {
	switch job := job.(type) {
	case longJob:
		return classLong
	case fileJob:
		if job.Awaited() {
			return classAwaited
		}
		return classBackground
	}
	return classCompute
}

// Pool is the bounded worker pool of a node.
type Pool struct {
	queues  [jobClasses]chan shardJob
	waiting sync.WaitGroup
}

// shardJob is a job and the shard to hand it back to.
type shardJob struct {
	job     core.Job
	class   jobClass
	workers *Workers
}

// WorkersFor returns the size of the worker pool for a number of CPUs.
func WorkersFor(cpus int) int { return max(1, cpus/2) }

// NewPool starts the workers of each class. They join the group, unless it is nil.
func NewPool(size int, group *thread.Group) *Pool {
	p := newPool(jobsMax)
	for class, workers := range [jobClasses]int{
		classCompute:    size,
		classAwaited:    max(size, 2), // rebuilding one index must not delay all other reads
		classBackground: size,
		classLong:       max(size/4, 1),
	} {
		for range workers {
			p.waiting.Go(func() { work(p.queues[class], group) })
		}
	}
	return p
}

// newPool returns a pool without workers.
func newPool(queueMax int) *Pool {
	p := new(Pool)
	for class := range p.queues {
		p.queues[class] = make(chan shardJob, queueMax)
	}
	return p
}

func work(queue chan shardJob, group *thread.Group) {
	defer thread.ReportPanic()
	if group != nil {
		group.Join()
		defer group.Leave()
	}
	for j := range queue {
		j.run()
	}
}

func (j shardJob) run() {
	j.job.Run()
	j.workers.done(j)
}

// Close waits for the accepted jobs to finish. No shard may submit jobs afterward.
func (p *Pool) Close() {
	for _, queue := range p.queues {
		close(queue)
	}
	p.waiting.Wait()
}

// Workers is one shard's port to the pool. Jobs are rare and long, so taking a lock when one
// finishes has no measurable cost.
type Workers struct {
	pool  *Pool
	waker core.Waker

	inFlight int                  // shard's thread only: submitted and not handed back
	byClass  [classBucket + 1]int // the same, by class

	mu       sync.Mutex
	finished []shardJob
	spare    []shardJob
}

// Workers returns one shard's interface to the pool. The waker must be that shard's.
func (p *Pool) Workers(waker core.Waker) *Workers { return &Workers{pool: p, waker: waker} }

// Submit queues the job, or returns false if the queue or the shard's share of it is full.
func (w *Workers) Submit(job core.Job) bool {
	class := classOf(job)
	if w.byClass[class] >= jobsPerShardMax {
		return false
	}
	select {
	case w.pool.queues[class] <- shardJob{job, class, w}:
		w.inFlight++
		w.byClass[class]++
		return true
	default:
		return false
	}
}

func (w *Workers) done(job shardJob) {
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
	for _, j := range jobs {
		w.byClass[j.class]--
	}
	for i, j := range jobs {
		jobs[i] = shardJob{}
		each(j.job)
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
