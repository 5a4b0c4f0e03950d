package metadata

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// filterCheckTimeout keeps a node that is down from blocking changes of filters.
const filterCheckTimeout = time.Second

// filterCheck asks every shard whether a queue group's partitions can store another filter (ADR 20).
type filterCheck struct {
	service  *Service
	group    string
	requests []mail.Request // the one that is being checked, and the group's later ones
	fanout   *port.Fanout
	done     func(*proto.Error) // gets the verdict on the first request
}

// admitQueueChange admits a group's requests in order, after a check if they change its filter.
func (s *Service) admitQueueChange(r *mail.Request, body *proto.AlterQueueRequest) {
	i := slices.IndexFunc(s.filterChecks, func(c *filterCheck) bool { return c.group == body.Group })
	switch filter := s.filterToCheck(body); {
	case i < 0 && filter == "":
		s.decider.admit(*r)
	case i >= 0 && len(s.filterChecks[i].requests) < changesMax:
		s.filterChecks[i].requests = append(s.filterChecks[i].requests, *r)
	case i >= 0, !s.canCheckFilter():
		s.shard.Reject(r, errOverloaded)
	default:
		request := *r
		s.checkFilter(r, body.Group, filter, func(err *proto.Error) {
			if err != nil {
				s.shard.Reject(&request, err)
			} else {
				s.decider.admit(request)
			}
		})
	}
}

func (s *Service) canCheckFilter() bool {
	return len(s.filterChecks) < changesMax && s.shard.CanSendRPC()
}

// checkFilter starts a check, which canCheckFilter must allow.
func (s *Service) checkFilter(r *mail.Request, group, filter string, done func(*proto.Error)) {
	c := &filterCheck{service: s, group: group, requests: []mail.Request{*r}, done: done}
	s.filterChecks = append(s.filterChecks, c)
	c.fanout = s.shard.NewFanout(c.onVerdict)
	for _, to := range s.shard.Addresses(s.state.View()) {
		c.fanout.Send(&mail.Message{Kind: mail.MessageCheckFilter, To: to, Group: group, Body: []byte(filter)})
	}
	c.fanout.Await(filterCheckTimeout, func(bool) { c.finish(nil) }) // even if verdicts are missing
}

// filterToCheck returns the filter with which a valid request replaces another one and keeps its backlog, or "".
// A group without a filter needs no check, because its whole backlog consists of jobs.
func (s *Service) filterToCheck(body *proto.AlterQueueRequest) string {
	before := s.state.View().QueueGroup(body.Group)
	if before == nil || before.Config.Filter == "" {
		return ""
	}
	given := map[string]string{}
	for _, setting := range body.Set {
		given[setting.Key] = setting.Value
	}
	after, _ := core.ParseQueueGroup(body.Group, given) // planning the change reports the errors
	if after.Config.Filter == before.Config.Filter || after.Config.FilterBacklog == core.FilterBacklogDrop {
		return ""
	}
	return after.Config.Filter
}

// onVerdict ends the check if a shard has rejected the filter.
func (c *filterCheck) onVerdict(response *mail.Message) {
	if response.Code == proto.CodeInvalidConfig {
		c.finish(response.Code.Errorf("group %s: %s", core.Quote(c.group), response.Body))
	}
}

func (c *filterCheck) finish(err *proto.Error) {
	s := c.service
	c.fanout.Cancel()
	s.filterChecks = slices.DeleteFunc(s.filterChecks, func(other *filterCheck) bool { return other == c })
	c.done(err)
	for i := 1; i < len(c.requests); i++ {
		s.Receive(&c.requests[i])
	}
}
