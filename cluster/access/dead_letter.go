package access

import (
	"maps"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// DeadLetterRoute is a topic and the dead-letter topic to which the broker copies its failed jobs.
// From is empty for a queue group's own dead-letter topic, which can get the jobs of any topic.
type DeadLetterRoute struct{ From, To string }

// DeadLetterRoutes returns the routes of all queue groups and topics, sorted by From.
func DeadLetterRoutes(view core.View) (routes []DeadLetterRoute) {
	for g := range view.QueueGroups {
		if to := g.Config.Retry.OwnDeadLetterTopic(); to != "" {
			routes = append(routes, DeadLetterRoute{To: to})
		}
	}
	view.TopicsAfter("", func(t *core.Topic) bool {
		if to := t.Config.Queue.DeadLetterTopic; to != "" {
			routes = append(routes, DeadLetterRoute{t.Name, to})
		}
		return true
	})
	return routes
}

// DeadLetterTopics has the dead-letter topics of a cluster, by the name of the topic or queue group that uses them.
type DeadLetterTopics struct {
	Topics map[string]string `json:"topics"`
	Groups map[string]string `json:"groups"`
}

// DeadLetterTopicsOf is like DeadLetterRoutes, but keeps the names of the groups.
func DeadLetterTopicsOf(view core.View) DeadLetterTopics {
	all := DeadLetterTopics{Topics: map[string]string{}, Groups: map[string]string{}}
	for g := range view.QueueGroups {
		if to := g.Config.Retry.OwnDeadLetterTopic(); to != "" {
			all.Groups[g.Name] = to
		}
	}
	for _, route := range DeadLetterRoutes(view) {
		if route.From != "" {
			all.Topics[route.From] = route.To
		}
	}
	return all
}

// Routes returns the routes, sorted by From. An empty dead-letter topic means none.
func (d DeadLetterTopics) Routes() (routes []DeadLetterRoute) {
	for _, group := range slices.Sorted(maps.Keys(d.Groups)) {
		routes = append(routes, DeadLetterRoute{To: d.Groups[group]})
	}
	for _, topic := range slices.Sorted(maps.Keys(d.Topics)) {
		routes = append(routes, DeadLetterRoute{topic, d.Topics[topic]})
	}
	return slices.DeleteFunc(routes, func(r DeadLetterRoute) bool { return r.To == "" })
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
	for _, route := range routes {
		// A dead-letter topic can have one of its own.
		for denied(route.From) && !denied(route.To) && !named(route.To) {
			inherited.addACL(&ACL{Resource: proto.ACLResourceTopic, Name: route.To,
				Operation: proto.ACLOperationRead, Deny: true})
			i, found := slices.BinarySearchFunc(routes, route.To,
				func(r DeadLetterRoute, name string) int { return strings.Compare(r.From, name) })
			if !found {
				break
			}
			route = routes[i]
		}
	}
	return next
}
