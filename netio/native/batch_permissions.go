package native

import (
	"strings"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// fillBatch authorizes the items of APPLY_CHANGES. It adds a problem for each that is not allowed, and still adds the
// item if the caller may see its subject. A reviewer therefore learns what else is wrong with the changes.
func (s *session) fillBatch(b *mail.Batch, items []proto.ChangeItem) {
	var changes []proto.AccessChange
	for i := range items {
		if items[i].Op == proto.ChangeOpAlterAccess {
			changes, b.AccessIndexes = append(changes, *items[i].Access), append(b.AccessIndexes, i)
		}
		request := singleRequest(&items[i])
		if request == nil {
			continue
		}
		e := s.allowItem(request)
		if addProblem(b, i, e); e == nil || s.maySeeSubject(&items[i]) {
			b.Items = append(b.Items, mail.BatchItem{Index: i, Request: request})
		}
	}
	b.CountOnly = len(b.Problems) > 0 && !s.conn.Permissions().SeesEverything()
	policy := s.reactor.Policy()
	if len(changes) > 0 {
		e := s.allowCommand(proto.CommandAlterAccess)
		if addProblem(b, b.AccessIndexes[0], e); e == nil || s.conn.Permissions().MayReview() {
			a := s.newAlteration(changes)
			a.InBatch = true
			b.Access = a
			policy, _ = policy.Preview(a) // the shard reports the errors
		}
	}
	after := s.conn.PermissionsAfter(policy, deadLetterTopicsIn(items))
	for i := range items {
		addProblem(b, i, s.allowLaterStep(&items[i], after))
	}
}

func addProblem(b *mail.Batch, index int, e *proto.Error) {
	if e != nil {
		b.Problems = append(b.Problems, proto.ChangeProblem{Item: int32(index), Error: *e})
	}
}

func (s *session) allowItem(request proto.Message) *proto.Error {
	if e := s.allowCommand(request.Command()); e != nil {
		return e
	}
	return s.allowChange(request)
}

func (s *session) maySeeSubject(item *proto.ChangeItem) bool {
	if item.Op == proto.ChangeOpAlterQueue {
		return s.conn.May(proto.ResourceGroup, item.Group, proto.RightSee)
	}
	return s.conn.May(proto.ResourceTopic, item.Name, proto.RightSee)
}

// deadLetterTopicsIn returns the dead-letter topics that the items set.
func deadLetterTopicsIn(items []proto.ChangeItem) access.DeadLetterTopics {
	all := access.NewDeadLetterTopics()
	for _, item := range items {
		for _, setting := range item.Set {
			switch target := strings.TrimSpace(setting.Value); {
			case setting.Key != proto.TopicConfigDeadLetterTopic:
			case item.Op == proto.ChangeOpAlterQueue:
				all.Groups[item.Group] = target
			default:
				all.Topics[item.Name] = target
			}
		}
	}
	return all
}

// stepNeeds are the permissions for the requests that a client sends after a batch.
type stepNeeds struct {
	topic, group []proto.Right
	describes    bool // the client also reads the settings of the topic and the group
}

var laterSteps = map[proto.ChangeOp]stepNeeds{
	proto.ChangeOpCheckStartGroup: {topic: []proto.Right{proto.CommandLease.Need().Topic, proto.RightSee},
		group: []proto.Right{proto.CommandLease.Need().Group, proto.RightSee}, describes: true},
	proto.ChangeOpCheckSetSchedule:    {topic: []proto.Right{proto.CommandAlterSchedule.Need().Topic, proto.RightProduce, proto.RightSee}},
	proto.ChangeOpCheckDeleteSchedule: {topic: []proto.Right{proto.CommandAlterSchedule.Need().Topic}},
}

// allowLaterStep authorizes an item that announces a request. It accepts any other item.
func (s *session) allowLaterStep(item *proto.ChangeItem, after *access.Permissions) *proto.Error {
	needs := laterSteps[item.Op]
	allow := func(resource proto.Resource, name string, permissions []proto.Right) *proto.Error {
		for _, permission := range permissions {
			if e := s.conn.Allow(resource, name, permission); e != nil {
				return e
			}
			if !after.On(resource, name).Has(permission) {
				return s.wouldLose(resource, name, permission)
			}
		}
		if !needs.describes {
			return nil
		}
		e := s.conn.AllowUnlessDenied(resource, name, access.DescribeConfigs)
		if e == nil && after.Denies(resource, name, access.DescribeConfigs) {
			return s.wouldLose(resource, name, access.DescribeConfigs)
		}
		return e
	}
	if e := allow(proto.ResourceGroup, item.Group, needs.group); e != nil {
		return e
	}
	return allow(proto.ResourceTopic, item.Name, needs.topic)
}

func (s *session) wouldLose(resource proto.Resource, name string, permission proto.Right) *proto.Error {
	return proto.CodeNotAllowed.Errorf(
		"the other changes would take the %v permission on %v %s from %s, who needs it for this step: make the changes as a principal that keeps it",
		access.GrantFor(resource, permission), resource, core.Quote(name), s.conn.Principal.Name)
}
