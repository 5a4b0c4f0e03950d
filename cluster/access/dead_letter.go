package access

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// DeadLetterRoute is a topic and a dead-letter topic to which the broker copies its failed jobs, or once did.
// From is empty for a queue group's own dead-letter topic, which can get the jobs of any topic.
type DeadLetterRoute struct{ From, To string }

// DeadLetterRoutes returns the current and former routes of all queue groups and topics, sorted by From.
func DeadLetterRoutes(view core.View) []DeadLetterRoute { return DeadLetterTopicsOf(view).Routes() }

// DeadLetterTopics has the dead-letter topics of a cluster, by the name of the topic or queue group that uses them.
type DeadLetterTopics struct {
	Topics map[string]string `json:"topics"`
	Groups map[string]string `json:"groups"`
	// Former has each topic's dead.letter.former.sources.
	Former map[string]string `json:"former_sources,omitempty"`
}

// NewDeadLetterTopics returns an empty value to which entries can be added.
func NewDeadLetterTopics() DeadLetterTopics {
	return DeadLetterTopics{Topics: map[string]string{}, Groups: map[string]string{}, Former: map[string]string{}}
}

// DeadLetterTopicsOf is like DeadLetterRoutes, but keeps the names of the groups.
func DeadLetterTopicsOf(view core.View) DeadLetterTopics {
	all := NewDeadLetterTopics()
	for g := range view.QueueGroups {
		if to := g.Config.Retry.OwnDeadLetterTopic(); to != "" {
			all.Groups[g.Name] = to
		}
	}
	view.TopicsAfter("", func(t *core.Topic) bool {
		if to := t.Config.Queue.DeadLetterTopic; to != "" {
			all.Topics[t.Name] = to
		}
		if t.Config.FormerSources != "" {
			all.Former[t.Name] = string(t.Config.FormerSources)
		}
		return true
	})
	return all
}

// Routes returns the routes, sorted by From. An empty dead-letter topic means none.
func (d DeadLetterTopics) Routes() (routes []DeadLetterRoute) {
	for _, to := range d.Groups {
		routes = append(routes, DeadLetterRoute{To: to})
	}
	for from, to := range d.Topics {
		routes = append(routes, DeadLetterRoute{from, to})
	}
	for to, sources := range d.Former {
		for _, from := range core.FormerSources(sources).Names() {
			routes = append(routes, DeadLetterRoute{strings.TrimPrefix(from, core.AnyTopic), to})
		}
	}
	routes = slices.DeleteFunc(routes, func(r DeadLetterRoute) bool { return r.To == "" || r.To == core.FollowTopic })
	slices.SortFunc(routes, CompareRoutes)
	return slices.Compact(routes)
}

// CompareRoutes orders routes by From, and then by To.
func CompareRoutes(a, b DeadLetterRoute) int {
	return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To))
}

// Upstream returns a topic and every topic whose failed jobs can have reached it, which may include core.AnyTopic.
func Upstream(routes []DeadLetterRoute, topic string) []string {
	sources := map[string][]string{}
	for _, r := range routes {
		sources[r.To] = append(sources[r.To], cmp.Or(r.From, core.AnyTopic))
	}
	found, seen := []string{topic}, map[string]bool{topic: true}
	for i := 0; i < len(found); i++ {
		for _, name := range sources[found[i]] {
			if !seen[name] {
				found, seen[name] = append(found, name), true
			}
		}
	}
	return found
}

// DeniesReading reports whether an ACL denies anyone reading a topic, or some topic if the name is core.AnyTopic.
// It runs on a shard, so it avoids the indexes, which another thread may be building.
func (p *Policy) DeniesReading(topic string) bool {
	denies := func(a ACL) bool {
		name := topic
		if topic == core.AnyTopic {
			name = a.Name
		}
		return (a.Name == Wildcard || strings.HasPrefix(name, a.Name)) && ACLAffects(&a, proto.ResourceTopic, name, proto.RightConsume)
	}
	return slices.ContainsFunc(p.acls.buckets, func(b *aclBucket) bool { return b.deny && slices.ContainsFunc(b.acls, denies) })
}

// WithDeadLetters extends each deny on reading a topic to its dead-letter topic. Otherwise, an allow
// on a prefix would expose the failed jobs of a topic that is denied. A grant or an allow that names the
// dead-letter topic exactly is intentional, and still applies.
func (p *Permissions) WithDeadLetters(routes []DeadLetterRoute) *Permissions {
	if len(routes) == 0 || !p.Denies(proto.ResourceTopic, "", proto.RightConsume) {
		return p
	}
	inherited := new(rules)
	next := &Permissions{layers: append(slices.Clip(p.layers), inherited)}
	denied := func(topic string) bool { return next.Denies(proto.ResourceTopic, topic, proto.RightConsume) }
	named := func(topic string) bool {
		return slices.ContainsFunc(p.layers, func(r *rules) bool { return r[proto.ResourceTopic].exact[topic].allowed&consume != 0 })
	}
	// A dead-letter topic can have one of its own, so its routes are checked again once it is denied.
	for pending := slices.Clone(routes); len(pending) > 0; pending = pending[1:] {
		route := pending[0]
		if !denied(route.From) || denied(route.To) || named(route.To) {
			continue
		}
		inherited.addACL(&ACL{Resource: proto.ACLResourceTopic, Name: route.To, Operation: proto.ACLOperationRead, Deny: true})
		i, _ := slices.BinarySearchFunc(routes, route.To, func(r DeadLetterRoute, name string) int { return cmp.Compare(r.From, name) })
		for ; i < len(routes) && routes[i].From == route.To; i++ {
			pending = append(pending, routes[i])
		}
	}
	return next
}
