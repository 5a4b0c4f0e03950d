package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// scheduledTopic gets the delayed messages and cron schedules. None of them comes due during a history.
const scheduledTopic = "orders"

// schedule adds a delayed message and a cron schedule at the active site.
func (w *world) schedule() {
	w.scheduledCreated++
	name := fmt.Sprint("scheduled-", w.scheduledCreated)
	must(w.active.producer.Send(w.ctx, &pulsemq.Message{Topic: scheduledTopic, Key: []byte(name), Delay: 24 * time.Hour}))
	must(w.active.client.Admin().SetSchedule(w.ctx, pulsemq.Schedule{Name: name, Cron: "0 9 29 2 *", Message: pulsemq.Message{Topic: scheduledTopic}}))
}

// scheduled lists a site's delayed messages and cron schedules. It doesn't create the schedule topic, because a mirror
// treats a source without one differently.
func (s *site) scheduled() (names []string) {
	admin := s.client.Admin()
	if _, err := admin.DescribeTopic(s.world.ctx, proto.ScheduleTopic(scheduledTopic)); errors.Is(err, pulsemq.ErrUnknownTopic) {
		return nil
	}
	page := must(admin.DescribeScheduled(s.world.ctx, scheduledTopic, 1000, nil))
	for _, m := range page.Messages {
		names = append(names, "message "+string(m.Key))
	}
	for _, c := range page.Schedules {
		names = append(names, "cron "+c.Name)
	}
	slices.Sort(names)
	return names
}

// discardUncopiedScheduled follows the mirror's advice if the standby has delayed messages or cron schedules that were never
// copied. The mirror must keep them until then. No history cancels one, so the active site has all that were copied.
func (w *world) discardUncopiedScheduled() {
	const discard = " --discard-scheduled"
	s, own, copied := w.standby, w.standby.scheduled(), w.active.scheduled()
	if !slices.ContainsFunc(own, func(name string) bool { return !slices.Contains(copied, name) }) {
		return
	}
	isReported := func() bool {
		return slices.ContainsFunc(s.status(w.active), func(t topicStatus) bool { return strings.Contains(t.Problem, discard) })
	}
	w.ensureMirror()
	w.await("wrong scheduled messages", func() error {
		return process.Want(isReported(), "mirror status at site %s doesn't report that it has %v, but its source has %v", s.name, own, copied)
	})
	if kept := s.scheduled(); !slices.Equal(kept, own) {
		fail("wrong scheduled messages", "site %s had the only copy of some of %v, but now has %v", s.name, own, kept)
	}
	w.killMirrorsInto(s)
	for _, m := range w.mirrors {
		for _, line := range m.newLogLines() {
			if m.destination != s || !strings.Contains(line, discard) {
				w.review(m.destination, line)
			}
		}
	}
	w.startMirror(discard)
	w.await("wrong scheduled messages", func() error {
		return process.Want(slices.Equal(s.scheduled(), copied) && !isReported(), "site %s has not discarded %v", s.name, own)
	})
	w.killMirrorsInto(s)
}

// checkScheduled checks that a site has exactly the delayed messages and cron schedules of its source.
func (s *site) checkScheduled(source *site) {
	if got, want := s.scheduled(), source.scheduled(); !slices.Equal(got, want) {
		fail("wrong scheduled messages", "site %s has %v, but its source has %v", s.name, got, want)
	}
}
