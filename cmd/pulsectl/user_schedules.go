package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// scheduleSearchTime limits the search for a user's schedules, which must not hold up a revocation.
const scheduleSearchTime = 5 * time.Second

// warnOfSchedules lists the cron schedules that a user may have set. They belong to their topics, so
// they keep running after the user is deleted. Errors that also affect the deletion are left for it to
// report.
func (s *session) warnOfSchedules(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, scheduleSearchTime)
	defer cancel()
	err := s.admin(ctx, func(ctx context.Context, a *pulsemq.Admin) error {
		described, err := a.DescribeAccessWithACLs(ctx)
		if err != nil {
			return err
		}
		policy, err := access.NewPolicy(described.Principals)
		if err != nil {
			return err
		}
		permissions := policy.WithACLs(described.ACLs).Permissions(&access.Identity{Name: name})
		return s.warnOfSchedulesIn(ctx, a, name, "will keep running", func(topic string) bool {
			on := permissions.On(proto.ResourceTopic, topic)
			return on.Has(proto.RightManage) && on.Has(proto.RightProduce)
		})
	})
	if errors.Is(err, context.DeadlineExceeded) {
		fmt.Fprintf(s.err, "warning: the search for cron schedules of %s timed out, and any that exist will keep running; to list them: pulsectl cron list TOPIC\n",
			name)
	} else if s.overSocket() && (rejectsClient(err) || errors.Is(err, pulsemq.ErrNotAllowed)) {
		fmt.Fprintf(s.err, "warning: the other nodes were not searched for cron schedules of %s, and any that exist will keep running; to list them: pulsectl cron list TOPIC\n",
			name)
	}
}

func (s *session) warnOfSchedulesIn(ctx context.Context, a *pulsemq.Admin, name, outcome string, selected func(topic string) bool) error {
	for topic, err := range a.Topics(ctx) {
		if err != nil {
			return err
		}
		if !selected(topic.Name) {
			continue
		}
		scheduled, err := a.DescribeScheduled(ctx, topic.Name, 0, nil)
		if err != nil {
			return err
		}
		for _, schedule := range scheduled.Schedules {
			fmt.Fprintf(s.err, "warning: %s may have created a cron schedule, which %s; to stop it: pulsectl cron delete %s %s\n",
				name, outcome, topic.Name, schedule.Name)
		}
	}
	return nil
}
