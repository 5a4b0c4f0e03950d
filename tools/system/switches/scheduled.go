package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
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

// checkScheduled checks that a site has exactly the delayed messages and cron schedules of its source.
func (s *site) checkScheduled(source *site) {
	if got, want := s.scheduled(), source.scheduled(); !slices.Equal(got, want) {
		fail("wrong scheduled messages", "site %s has %v, but its source has %v", s.name, got, want)
	}
}
