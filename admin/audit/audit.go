// Package audit writes the audit log: JSON lines that record logins, denials and changes, in a
// bounded number of files.
package audit

import (
	"encoding/json"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// queueMax limits the events waiting to be written. Logins and permission checks may use only
	// half, because outsiders can trigger them and must not crowd out records of changes.
	queueMax = 8192
	// repeatsMax limits the distinct denials per minute that get their own line.
	repeatsMax = 1024
	// sourceRepeatsMax is the limit per source, so that one source cannot hide others' denials.
	sourceRepeatsMax = 64
	// summariesMax bounds the lines that count the further denials of a source.
	summariesMax = 1024
	// textBytesMax limits the length of client-supplied text.
	textBytesMax = 1024

	syncEvery    = time.Second
	repeatsEvery = time.Minute
)

// line is an event as it is written.
type line struct {
	Time string      `json:"time"`
	Seq  uint64      `json:"seq"` // restarts at 1 on startup; gaps are dropped events
	Node core.NodeID `json:"node"`
	core.AuditEvent
	Repeats int `json:"repeats,omitempty"` // repeats since the denial was first logged
}

// Log is a core.Auditor. It creates its directory on the first event.
type Log struct {
	node    core.NodeID
	log     *slog.Logger
	queue   chan *line
	done    chan struct{}
	dropped atomic.Uint64

	mu      sync.Mutex // never held during disk I/O
	seq     uint64
	repeats map[core.AuditEvent]int
	sources map[source]int // distinct denials in repeats this minute
	closed  bool
}

// Open returns a Log and starts its writer goroutine.
func Open(c core.AuditConfig, node core.NodeID, log *slog.Logger) *Log {
	l := &Log{node: node, log: log, queue: make(chan *line, queueMax), done: make(chan struct{}),
		repeats: make(map[core.AuditEvent]int)}
	go l.write(&files{audit: c})
	return l
}

// Record queues an event. A denial that repeats within a minute from the same host is only counted.
func (l *Log) Record(e core.AuditEvent) {
	e.Object, e.Detail = shorten(e.Object), shorten(e.Detail)
	l.mu.Lock()
	defer l.mu.Unlock()
	if e.Outcome == core.AuditDenied {
		like := e
		like.Conn = ""
		like.Remote, _, _ = net.SplitHostPort(e.Remote)
		if count, seen := l.repeats[like]; seen {
			l.repeats[like] = count + 1
			return
		}
		if !l.hasRoom(like) { // a flood of denials must not rotate out history
			l.summarize(like)
			return
		}
		l.repeats[like] = 0
	}
	l.enqueue(e, 0)
}

// source is the origin of denials: a principal, or the address of a client that failed to
// authenticate, because such a client can claim any name.
type source struct{ principal, host string }

func sourceOf(e core.AuditEvent) source {
	if e.Event == core.AuditLogin {
		return source{host: e.Remote}
	}
	return source{principal: e.Principal}
}

// hasRoom reports whether a new kind of denial gets a line of its own, and counts it if so.
func (l *Log) hasRoom(e core.AuditEvent) bool {
	from := sourceOf(e)
	if len(l.repeats) >= repeatsMax || l.sources[from] >= sourceRepeatsMax {
		return false
	}
	if l.sources == nil {
		l.sources = make(map[source]int)
	}
	l.sources[from]++
	return true
}

// summarize counts a denial in a line that names only its source, or nobody if there are too many.
func (l *Log) summarize(e core.AuditEvent) {
	from := sourceOf(e)
	summary := core.AuditEvent{Event: e.Event, Outcome: e.Outcome, Detail: "others",
		Principal: from.principal, Remote: from.host}
	if l.repeats[summary] == 0 && len(l.repeats) >= repeatsMax+summariesMax {
		summary.Principal, summary.Remote = "", ""
	}
	l.repeats[summary]++
}

func shorten(text string) string {
	if len(text) > textBytesMax {
		return text[:textBytesMax] + "..."
	}
	return text
}

// enqueue is called with the lock held.
func (l *Log) enqueue(e core.AuditEvent, repeats int) {
	l.seq++
	room := queueMax
	if e.Event == core.AuditLogin || e.Event == core.AuditAccess {
		room /= 2
	}
	if l.closed || len(l.queue) >= room {
		l.dropped.Add(1)
		return
	}
	l.queue <- &line{time.Now().UTC().Format("2006-01-02T15:04:05.000Z"), l.seq, l.node, e, repeats}
}

func (l *Log) flushRepeats() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for e, count := range l.repeats {
		if count > 0 {
			l.enqueue(e, count)
		}
	}
	clear(l.repeats)
	clear(l.sources)
}

func (l *Log) write(to *files) {
	defer close(l.done)
	repeats := time.NewTicker(repeatsEvery)
	defer repeats.Stop()
	var syncDue <-chan time.Time
	var complained time.Time
	check := func(err error) {
		if err != nil && time.Since(complained) > time.Minute {
			complained = time.Now()
			l.log.Error("the audit log cannot be written", "error", err.Error())
		}
	}
	for {
		select {
		case next, open := <-l.queue:
			if !open {
				check(to.close())
				return
			}
			text, err := json.Marshal(next)
			core.Assert(err == nil, "texts and numbers have a JSON encoding")
			if err := to.append(append(core.EscapeC1(text), '\n')); err != nil {
				l.dropped.Add(1)
				check(err)
			}
			if syncDue == nil {
				syncDue = time.After(syncEvery)
			}
		case <-syncDue:
			syncDue = nil
			check(to.sync())
		case <-repeats.C:
			l.flushRepeats()
		}
	}
}

// Dropped returns the number of events lost to a full queue or a disk error.
func (l *Log) Dropped() uint64 { return l.dropped.Load() }

// Close writes the queued events and fsyncs.
func (l *Log) Close() {
	l.flushRepeats()
	l.mu.Lock()
	l.closed = true
	close(l.queue)
	l.mu.Unlock()
	<-l.done
}
