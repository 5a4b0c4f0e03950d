package main

import (
	"context"
	"errors"
	"fmt"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// stopsSchedules reports whether a change takes all permissions from a principal that can have set cron schedules.
func stopsSchedules(c *proto.AccessChange) bool {
	return c.Op == proto.AccessOpDisable || c.Op == proto.AccessOpDelete && access.Kind(c.Principal) == access.User
}

// noteStoppedSchedules names the cron schedules that stop when a principal is deleted or disabled. It only warns of an
// error, because an offline partition must not block a revocation.
func (s *session) noteStoppedSchedules(ctx context.Context, principal string) {
	found := false
	err := s.admin(ctx, func(ctx context.Context, a *pulsemq.Admin) error {
		topics, err := a.ListTopics(ctx)
		if err != nil {
			return err
		}
		for _, topic := range topics {
			names, topicErr := schedulesSetBy(ctx, a, topic.Name, principal)
			for _, name := range names {
				found = true
				fmt.Fprintln(s.err, printable(fmt.Sprintf("%s set the cron schedule %s of topic %s.", principal, name, topic.Name)))
			}
			if err == nil {
				err = topicErr
			}
		}
		return err
	})
	if found {
		fmt.Fprintln(s.err, "A schedule stops when its creator loses access. To keep it running, repeat pulsectl cron set as another user.")
	}
	if err != nil {
		fmt.Fprintln(s.err, printable(fmt.Sprintf(
			"Could not list all cron schedules of %s (%v). pulsectl health reports those that have stopped.", principal, err)))
	}
}

// schedulesSetBy returns the names of a topic's cron schedules that a principal has set.
func schedulesSetBy(ctx context.Context, a *pulsemq.Admin, topic, principal string) (names []string, _ error) {
	described, err := a.DescribeScheduled(ctx, topic, 0, nil)
	if errors.Is(err, pulsemq.ErrUnknownTopic) { // it has just been deleted
		return nil, nil
	}
	if err != nil || len(described.Schedules) == 0 {
		return nil, err
	}
	var export proto.ExportScheduledResponse // only an export has the creators
	err = a.CallLeader(ctx, proto.ScheduleTopic(topic), 0,
		func(id pulsemq.TopicID) proto.Message { return &proto.ExportScheduledRequest{TopicID: id} }, &export)
	for _, schedule := range export.Schedules {
		if access.ParseCreator(schedule.Creator).Name == principal {
			names = append(names, schedule.Name)
		}
	}
	return names, err
}
