package main

import (
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

// These changes make two sites differ without adding a message.
const (
	trimmed   = "trim"        // the oldest messages are deleted, as retention would do
	discarded = "dead-letter" // a message gets a dead letter's final state, as in a replay
)

// diverge makes a change that is never copied, because the active site crashes. When that site returns, mirror status
// must report the topic, and its advice must repair it.
func (w *world) diverge(change string) {
	w.awaitMirrorRound()
	w.killMirrorsInto(w.standby)
	w.killMirrorsInto(w.active) // an old one would report the change before the test expects it
	admin, end := w.active.client.Admin(), w.active.committed(clock.topic, clock.topic)[clock]
	if change == trimmed {
		must(admin.DeleteRecords(w.ctx, clock.topic, clock.number, end))
	} else {
		must(admin.DiscardDeadLetter(w.ctx, clock.topic, clock.number, end-1))
	}
	w.failOver(false, crashed)
	w.bringBack()

	var advice string
	w.await("unreported difference", func() error {
		all := w.standby.status(w.active)
		i := slices.IndexFunc(all, func(t topicStatus) bool { return t.Topic == clock.topic && advisesDeleting(t.Problem) })
		if i >= 0 {
			advice = all[i].Problem
		}
		return process.Want(i >= 0, "after an uncopied %s, mirror status at site %s shows %+v", change, w.standby.name, all)
	})
	w.killMirrorsInto(w.standby)
	for _, line := range w.mirrors[len(w.mirrors)-1].newLogLines() {
		if !strings.Contains(line, "topic="+clock.topic) {
			w.review(w.standby, line)
		}
	}
	w.followAdvice(w.standby, advice)
	w.standby.order("discarding", "mirror demote --discard --execute --topic "+clock.topic)
	w.ensureMirror()
}
