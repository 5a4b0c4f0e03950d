package apply

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// aspect is a kind of fact.
type aspect string

// The broker reports these aspects.
const (
	exists     aspect = "exists"
	identity   aspect = "has the ID"
	partitions aspect = "partitions"
	effective  aspect = "setting"
	overridden aspect = "overrides"
	scheduled  aspect = "schedule"
	started    aspect = "has started on"
	disabled   aspect = "is disabled"
	permitted  aspect = "has" // a role, a grant or an ACL that allows
	denied     aspect = "has the ACL"
	limited    aspect = "quota"
)

// Clients find these aspects out by trying.
const (
	can  aspect = "can"
	runs aspect = "runs"
)

// fact is one thing that is known about a topic, a group or a principal.
type fact struct {
	object string // as in the output of diff: "topic orders.eu", "group billing" or "user:alice"
	aspect aspect
	detail string
}

func (f fact) String() string {
	return strings.TrimSpace(fmt.Sprint(f.object, " ", f.aspect, " ", f.detail))
}

func (f fact) topic() (name string, ok bool) { return strings.CutPrefix(f.object, "topic ") }
func (f fact) group() (name string, ok bool) { return strings.CutPrefix(f.object, "group ") }
func (f fact) ofPrincipal() bool             { return !strings.Contains(f.object, " ") }

const (
	yes = "yes"
	no  = "no"
)

// state is what a broker stores, and how it behaves.
type state struct {
	facts map[fact]string
	policy
	// deadLetterReaders lists who can read each dead-letter topic. That also depends on unlisted topics and
	// groups, so it is not compared with the model.
	deadLetterReaders map[string][]string
	// hasMessages has the topics that stored messages before they were probed.
	hasMessages map[string]bool
}

func (s *state) note(object string, a aspect, detail string, holds bool) {
	if holds {
		s.facts[fact{object, a, detail}] = yes
	}
}

func (s *state) holds(object string, a aspect, detail string) bool {
	return s.facts[fact{object, a, detail}] == yes
}

func (s *state) has(object string) bool { return s.holds(object, exists, "") }

func (s *state) setting(object, key string) string { return s.facts[fact{object, effective, key}] }

func (s *state) hasDeny(principal string) bool {
	return slices.ContainsFunc(s.acls, func(a pulsemq.ACL) bool { return a.Deny && ownerOf(a.Principal) == principal })
}

// deniesReading reports whether an ACL denies a client a topic, or any topic if the name is empty.
func (s *state) deniesReading(client, topic string) bool {
	owners := []string{client}
	if client == tokenName {
		owners = append(owners, tokenGroup)
	}
	return slices.ContainsFunc(s.acls, func(a pulsemq.ACL) bool {
		applies := a.Principal == "User:*" || slices.ContainsFunc(owners, func(owner string) bool {
			return ownerOf(a.Principal) == owner || s.holds(owner, permitted, ownerOf(a.Principal))
		})
		matches := topic == "" || a.Name == topic || a.Name == "*" || a.Prefix && strings.HasPrefix(topic, a.Name)
		return isReadDeny(a) && applies && matches
	})
}

func isReadDeny(a pulsemq.ACL) bool {
	return a.Deny && a.Resource == proto.ACLResourceTopic && a.Operation == proto.ACLOperationRead
}

func (s *state) isMirror(topic string) bool { return s.setting("topic "+topic, "mirror") == "true" }

// difference is a fact with two values. A missing fact has the empty value.
type difference struct {
	fact
	from, to string
}

func (d difference) String() string {
	return fmt.Sprintf("%v: %s, then %s", d.fact, cmp.Or(d.from, no), cmp.Or(d.to, no))
}

// differences leaves out the jobs that were sent to only one of the two states.
func differences(from, to *state) (found []difference) {
	all := maps.Clone(from.facts)
	maps.Copy(all, to.facts)
	for f := range all {
		d := difference{f, from.facts[f], to.facts[f]}
		if d.from != d.to && (f.aspect != runs || d.from != "" && d.to != "") {
			found = append(found, d)
		}
	}
	slices.SortFunc(found, func(a, b difference) int { return cmp.Compare(a.String(), b.String()) })
	return found
}

// describe returns what the broker stores.
func (s *site) describe() *state {
	found := &state{facts: map[fact]string{}, deadLetterReaders: map[string][]string{}, hasMessages: map[string]bool{}}
	for _, t := range must(s.admin.ListTopics(s.ctx)) {
		if !strings.HasPrefix(t.Name, "__") {
			s.describeTopic(found, t.Name)
		}
	}
	for _, name := range groupNames {
		s.describeGroup(found, name)
	}
	s.describePolicy(found)
	return found
}

func (s *site) describeTopic(found *state, name string) {
	object, d := "topic "+name, must(s.admin.DescribeTopic(s.ctx, name))
	found.note(object, exists, "", true)
	found.facts[fact{object, identity, ""}] = fmt.Sprint(d.ID)
	found.facts[fact{object, partitions, ""}] = strconv.Itoa(len(d.Partitions))
	found.hasMessages[object] = slices.ContainsFunc(d.Partitions, func(p pulsemq.PartitionDescription) bool {
		return p.HighWatermark > p.LogStartOffset
	})
	for _, c := range d.Config {
		if c.Key == proto.TopicConfigDeadLetterFormerSources { // deadLetterReaders shows its effect
			continue
		}
		found.facts[fact{object, effective, c.Key}] = c.Value
		found.note(object, overridden, c.Key, c.Source == pulsemq.ConfigSourceTopic)
	}
	for _, schedule := range must(s.admin.DescribeScheduled(s.ctx, name, 1, nil)).Schedules {
		found.facts[fact{object, scheduled, schedule.Name}] = describeSchedule(schedule)
	}
}

func describeSchedule(s pulsemq.Schedule) string {
	m := s.Message
	return fmt.Sprintf("%q in %s, catch up %v, key %q, value %q, headers %q, priority %d, partition %v",
		s.Cron, cmp.Or(s.TimeZone, "UTC"), s.CatchUp, m.Key, m.Value, m.Headers, m.Priority, m.Partition)
}

// describeGroup records only the settings that differ from their defaults, because any name has the defaults.
func (s *site) describeGroup(found *state, name string) {
	object := "group " + name
	for _, c := range must(s.admin.QueueConfig(s.ctx, name)) {
		if c.Changed {
			found.facts[fact{object, effective, c.Key}] = c.Value
		}
	}
	all, err := s.admin.DescribeQueue(s.ctx, name)
	if !errors.Is(err, pulsemq.ErrUnknownGroup) {
		check(err)
	}
	for _, p := range all {
		found.note(object, started, p.Topic, found.has("topic "+p.Topic))
	}
}

func (s *site) describePolicy(found *state) {
	all := must(s.admin.DescribeAccessWithACLs(s.ctx))
	found.principals = slices.DeleteFunc(all.Principals, func(p pulsemq.Principal) bool { return access.BuiltIn(p.Name) })
	found.acls = all.ACLs
	for _, p := range found.principals {
		found.note(p.Name, exists, "", access.MustBeCreated(p.Name))
		found.note(p.Name, disabled, "", p.Disabled)
		found.note(p.Name, limited, fmt.Sprintf("%+v", p.Quota), p.Quota != proto.AccessQuota{})
		for _, role := range p.Roles {
			found.note(p.Name, permitted, role, true)
		}
		for _, grant := range p.Grants {
			found.note(p.Name, permitted, access.GrantText(&grant), true)
		}
	}
	for _, a := range found.acls {
		found.note(ownerOf(a.Principal), permitted, access.ACLText(&a), !a.Deny)
		found.note(ownerOf(a.Principal), denied, access.ACLText(&a), a.Deny)
	}
}
