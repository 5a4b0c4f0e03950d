package main

import (
	"bytes"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// logQueueBytesMax limits the lines that wait for the output, in addition to those being written.
	logQueueBytesMax = 1 << 20

	// logFlushWait is how long an exiting process waits for a blocked output.
	logFlushWait = 2 * time.Second
)

// logQueue writes the log on another goroutine, so that a blocked pipe, terminal or disk never blocks
// a shard. Once the queue is full, it drops all lines until the output has caught up. It then logs
// their number in their place.
type logQueue struct {
	out     io.Writer
	direct  *slog.Logger // bypasses the queue
	dropped atomic.Uint64

	mu      sync.Mutex
	lines   []byte
	gap     int           // the number of lines that were dropped after those in the queue
	drained chan struct{} // closed when the goroutine ends; nil if none is running
}

// queuedHandler is a handler that writes to a logQueue.
type queuedHandler struct {
	slog.Handler
	queue *logQueue
}

// newQueuedLogger is like newLogger, but its logger never blocks. The format must not be core.LogAuto.
func newQueuedLogger(w io.Writer, c *core.Config) *slog.Logger {
	q := &logQueue{out: w, direct: newLogger(w, c)}
	return slog.New(queuedHandler{permissionHandler{newLogger(q, c).Handler(), c}, q})
}

// queueOf returns a logger's queue. For a logger without one, it returns a queue that stays empty.
func queueOf(log *slog.Logger) *logQueue {
	if h, ok := log.Handler().(queuedHandler); ok {
		return h.queue
	}
	return new(logQueue)
}

// Write queues or drops one line.
func (q *logQueue) Write(line []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.gap > 0 || len(q.lines)+len(line) > logQueueBytesMax {
		q.gap++
		q.dropped.Add(1)
	} else {
		q.lines = append(q.lines, line...)
	}
	if q.drained == nil {
		q.drained = make(chan struct{})
		go q.drain()
	}
	return len(line), nil
}

func (q *logQueue) drain() {
	for lines, gap := q.take(); len(lines) > 0 || gap > 0; lines, gap = q.take() {
		// A pipe keeps short writes whole, even if other processes write to it too.
		for line := range bytes.Lines(lines) {
			if _, err := q.out.Write(line); err != nil {
				q.dropped.Add(1)
			}
		}
		if gap > 0 {
			q.direct.Error("dropped log lines because the log output was too slow", "lines", gap)
		}
	}
}

// take empties the queue. If it was already empty, the caller must end.
func (q *logQueue) take() (lines []byte, gap int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	lines, gap, q.lines, q.gap = q.lines, q.gap, nil, 0
	if len(lines) == 0 && gap == 0 {
		close(q.drained)
		q.drained = nil
	}
	return lines, gap
}

// flush waits until the queue is empty, or until the timeout.
func (q *logQueue) flush(timeout time.Duration) {
	q.mu.Lock()
	drained := q.drained
	q.mu.Unlock()
	if drained != nil {
		select {
		case <-drained:
		case <-time.After(timeout):
		}
	}
}
