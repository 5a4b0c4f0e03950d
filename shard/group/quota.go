package group

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

const (
	// groupCountsMax limits the requests on a shard that wait for a group quota check. Further
	// requests get OVERLOADED.
	groupCountsMax = 64
	// groupCountTimeout is how long a request waits for the other coordinators.
	groupCountTimeout = 5 * time.Second
)

var errGroupsUncounted = port.Overloaded(
	"the broker is still checking the group quota, so it cannot create the group yet")

// groupCount is a group quota check in progress. It holds a request that would create a group,
// while every coordinator counts the groups that the request's principal already has. Coordinators
// also count other requests that are waiting for this check, so concurrent requests cannot exceed
// the quota together.
//
// A coordinator that can't fail over or does not respond in time is left out, so that one dead node
// does not block all new groups. The principal can then exceed its quota by that coordinator's groups.
type groupCount struct {
	shard   *Shard
	request mail.Request
	group   string

	existing, waiting int
}

// CheckQuota checks the quota for a request that would create the named group, and then dispatches
// the request again.
func (m *Shard) CheckQuota(r *mail.Request, group string) *proto.Error {
	if len(m.quotaChecks) >= groupCountsMax || !m.CanSendRPC() {
		return errGroupsUncounted
	}
	command := r.Body.(*mail.GroupCommand)
	coordinators := command.View.TopicByName(core.GroupsTopic).Partitions
	c := &groupCount{shard: m, request: *r, group: group}
	m.quotaChecks = append(m.quotaChecks, c)
	counts := m.NewFanout(func(response *mail.Message) {
		c.existing += int(response.Records)
		c.waiting += response.WaitingGroups()
	})
	body := mail.AppendGroupCount(nil, group, &command.Quota.GroupScope)
	for i := range coordinators {
		if p := &coordinators[i]; p.ID == r.Partition || !m.staysDown(p) {
			counts.Send(&mail.Message{Kind: mail.MessageCountGroups, Partition: p.ID, Body: body})
		}
	}
	counts.Await(groupCountTimeout, func(bool) { c.decide() })
	return nil
}

// staysDown reports whether a partition's leader is down, and too few replicas are up to replace it.
func (m *Shard) staysDown(p *core.TopicPartition) bool {
	return m.offline(p) && m.Ports.Members.Unreachable(p.Leader)
}

// CountGroups handles mail.MessageCountGroups for one of the shard's coordinators.
func (m *Shard) CountGroups(of *Coordinator, r *mail.Message) {
	var response mail.Message
	wanted, scope := mail.ParseGroupCount(r.Body)
	for name := range of.ByName {
		if name != wanted && scope.Contains(name) {
			response.Records++
		}
	}
	waiting := map[string]bool{}
	for _, c := range m.quotaChecks {
		if c.request.Partition == r.Partition && c.group != wanted && scope.Contains(c.group) &&
			of.ByName[c.group] == nil {
			waiting[c.group] = true
		}
	}
	response.SetWaitingGroups(len(waiting))
	m.RespondToRPC(r.From, r.RequestID, response)
}

// decide ends the check, and accepts or rejects the waiting request.
func (c *groupCount) decide() {
	m := c.shard
	m.quotaChecks = slices.DeleteFunc(m.quotaChecks, func(other *groupCount) bool { return other == c })
	command := c.request.Body.(*mail.GroupCommand)
	switch quota := command.Quota; {
	case c.existing >= quota.Groups && command.OverQuota != nil:
		m.Reject(&c.request, command.OverQuota)
	case c.existing >= quota.Groups:
		err := proto.CodeGroupFull.Errorf(
			"cannot create group %s: %s already has %d groups, and its quota is %d; delete a group, or raise the quota with pulsectl quota set --groups",
			core.Quote(c.group), quota.Principal, c.existing, quota.Groups)
		err.Limit = uint64(quota.Groups)
		m.Reject(&c.request, err)
	case c.existing+c.waiting >= quota.Groups:
		m.Reject(&c.request, errGroupsUncounted)
	default:
		command.Quota = nil
		m.Route(&c.request)
	}
}
