package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

// A world has the two sites of one history, with their mirrors and applications.
type world struct {
	ctx           context.Context
	dir, programs string
	journal       *os.File // lists the steps, and the commands with their output

	active, standby  *site
	mirrors          []*mirror
	following        bool // a mirror has reached every topic of the standby since the last switch
	groups, caches   []*group
	groupsCreated    int
	scheduledCreated int
	bookmarks        map[partition]int64
	ledger           ledger
}

// play runs a history, and returns its failure or nil.
func play(ctx context.Context, o *options, h history) *failure {
	w := &world{ctx: ctx, programs: o.programs, bookmarks: map[partition]int64{}}
	current := 0
	f := try(func() {
		w.setUp()
		for _, s := range h.steps {
			current++
			w.note("step %d: %v", current, s)
			actions[s[0]].run(w, s[1:])
			w.ledger.verify()
		}
		current++
		w.note("final checks")
		w.finish()
	})
	w.tearDown()
	if f != nil {
		if f.step = current; o.keep && ctx.Err() == nil {
			f.text += "; the logs are in " + w.dir
			return f
		}
	}
	os.RemoveAll(w.dir)
	return f
}

func (w *world) setUp() {
	w.dir = must(os.MkdirTemp("", "switches-"))
	w.journal = must(os.Create(filepath.Join(w.dir, "steps.log")))
	w.active, w.standby = w.newSite("a"), w.newSite("b")
	w.active.start()
	w.standby.start()
	w.active.serving.Store(true)
	w.active.createTopics()
}

// finish brings everything back into service, and checks that every group gets all of its messages.
func (w *world) finish() {
	w.bringBack()
	w.retireCaches()
	w.awaitStandby()
	for _, g := range w.groups {
		w.startGroup(g)
	}
	w.sendToAll()
	w.settleAll()
	w.awaitMirrorRound()
	w.standby.checkScheduled(w.active)
	w.awaitNoAlerts()
	w.ledger.count("lost message", w.active)
	w.ledger.count("uncopied message", w.standby)
	w.ledger.verify()
}

func (w *world) tearDown() {
	for _, m := range w.mirrors {
		m.kill()
	}
	for _, s := range []*site{w.active, w.standby} {
		if s != nil {
			w.crash(s)
		}
	}
	w.journal.Close()
}

func (w *world) note(format string, args ...any) {
	fmt.Fprintf(w.journal, "%s %s\n", time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

// await polls until a promised state is reached. It fails early if a consumer has found a fault.
func (w *world) await(kind string, read func() error) {
	err := process.Poll(w.ctx, patience, func() error {
		w.ledger.verify()
		return read()
	})
	if err != nil {
		fail(kind, "%v", err)
	}
}

// send sends messages to the active site.
func (w *world) send(p partition, count int) {
	for range count {
		w.ledger.send(w.active, p)
	}
}

func (w *world) sendToAll() {
	for _, topic := range topics {
		for _, p := range partitionsOf(topic) {
			w.send(p, 1)
		}
	}
}
