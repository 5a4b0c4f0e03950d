package spec

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A dead-letter topic inherits the denies on reading its sources. They end when a source gets another
// dead.letter.topic, although its failed jobs stay where they are.

// DeniedReader is a client to which an ACL denies reading some topic.
type DeniedReader struct {
	name        string // empty if the caller may not know it
	permissions *access.Permissions
	mayHaveMore bool // it may have allows that permissions lacks
}

// DeniedReaders returns the denied readers of a policy, with one entry for each set of hosts. Unless the
// policy is complete, each deny counts as a separate reader that may read all other topics.
func DeniedReaders(policy *access.Policy, complete bool) (readers []DeniedReader) {
	if !policy.HasDenies() {
		return nil
	}
	add := func(r DeniedReader) {
		if r.permissions.Denies(proto.ResourceTopic, "", proto.RightConsume) {
			readers = append(readers, r)
		}
	}
	names, hasUsers := map[string]bool{}, false
	for _, e := range policy.Entries() {
		names[e.Name], hasUsers = true, hasUsers || access.Kind(e.Name) == access.User
	}
	for _, acl := range policy.ACLs() {
		name := access.PrincipalOf(acl.Principal)
		if names[name] = true; !complete && access.DeniesReading(&acl) {
			add(DeniedReader{mayHaveMore: true, permissions: access.Empty.WithACLs([]access.ACL{acl}).Permissions(&access.Identity{Name: name})})
		}
	}
	if !complete {
		return readers
	}
	maps.DeleteFunc(names, func(name string, _ bool) bool { return name == access.Default || access.Kind(name) == access.Role })
	for _, name := range sortedKeys(names) {
		// A token also has the grants of its groups, and without users, an anonymous client may read everything.
		mayHaveMore := access.Kind(name) == access.Token || access.Kind(name) == access.Group || !hasUsers
		for _, host := range hostsOf(policy, name) {
			add(DeniedReader{name, policy.Permissions(&access.Identity{Name: name, Host: host}), mayHaveMore})
		}
	}
	return readers
}

// hostsOf returns an address of each host in a principal's ACLs, and the zero address, to which all denies apply.
func hostsOf(policy *access.Policy, name string) []netip.Addr {
	hosts := []netip.Addr{{}}
	for _, acl := range policy.ACLsOf(&access.Identity{Name: name}) {
		hosts = append(hosts, access.NetworkOf(acl.Host).Addr())
	}
	slices.SortFunc(hosts, netip.Addr.Compare)
	return slices.Compact(hosts)
}

// findExposures finds the dead-letter routes whose end would let a denied reader read failed jobs. A new route
// doesn't make up for one that ends, because it comes later or may be left out itself.
func (p *planner) findExposures() {
	before, kept := p.deadLetterRoutes()
	if len(before) == len(kept) {
		return
	}
	ending := slices.DeleteFunc(slices.Clone(before), func(r access.DeadLetterRoute) bool { return slices.Contains(kept, r) })
	for _, reader := range p.DeniedReaders {
		has, gets := reader.permissions.WithDeadLetters(before), reader.permissions.WithDeadLetters(kept)
		gains := func(topic string) bool {
			return p.remains(topic) && deniesReading(has, topic) && !deniesReading(gets, topic) &&
				(reader.mayHaveMore || gets.On(proto.ResourceTopic, topic).Has(proto.RightConsume))
		}
		for _, route := range ending {
			if _, found := p.exposures[route]; !found && deniesReading(has, route.From) && slices.ContainsFunc(p.deadLetterChain(route.To), gains) {
				p.exposures[route] = reader.name
			}
		}
	}
}

func deniesReading(p *access.Permissions, topic string) bool {
	return p.Denies(proto.ResourceTopic, topic, proto.RightConsume)
}

// deadLetterRoutes returns the current routes, and those of them that the wanted state keeps. Both are sorted by From.
func (p *planner) deadLetterRoutes() (current, kept []access.DeadLetterRoute) {
	add := func(from, to string, stays bool) {
		if route := (access.DeadLetterRoute{From: from, To: to}); to != "" && to != core.FollowTopic {
			if current = append(current, route); stays {
				kept = append(kept, route)
			}
		}
	}
	for _, name := range sortedKeys(p.actual.groups) {
		to := p.actual.groups[name].own[keyDeadLetter]
		g, wanted := p.wanted.Groups[name]
		add("", to, p.groupLeftToMirror(name) || g.Config[keyDeadLetter] == to || !wanted && !p.resetsGroup(name))
	}
	for _, name := range sortedKeys(p.actual.topics) {
		to := p.actual.topics[name].own[keyDeadLetter]
		t, wanted := p.wanted.Topics[name]
		add(name, to, t.Config[keyDeadLetter] == to || !wanted && p.remains(name))
	}
	return current, kept
}

// deadLetterChain returns a topic, its current dead-letter topic, and so on.
func (p *planner) deadLetterChain(topic string) (chain []string) {
	for ; topic != "" && !slices.Contains(chain, topic); topic = p.actual.topics[topic].own[keyDeadLetter] {
		chain = append(chain, topic)
	}
	return chain
}

// keepInheritedDenies returns a topic's or group's change without a dead.letter.topic that would expose failed
// jobs. Pruning may end a deny, so it only gets a warning.
func (p *planner) keepInheritedDenies(kind, name string, at path, change settingsChange) settingsChange {
	route := access.DeadLetterRoute{From: name, To: p.actual.topics[name].own[keyDeadLetter]}
	if kind == KindGroup {
		route = access.DeadLetterRoute{To: p.actual.groups[name].own[keyDeadLetter]}
	}
	reader, exposes := p.exposures[route]
	switch {
	case !exposes || !change.touches(keyDeadLetter):
		return change
	case p.Prune:
		p.warnOfExposure(at, route)
		return change
	case reader == "":
		p.leave(kind, name, at, "keeps %s=%s, because that topic inherits a deny, and %s may not list all permissions to see whether it is needed; "+
			"apply the file as an administrator, or add --prune", keyDeadLetter, route.To, p.Caller.Name)
	default:
		p.leave(kind, name, at, "keeps %s=%s, because changing it would end the deny that keeps %s from reading the failed jobs there; "+
			"add a deny for that topic, or add --prune", keyDeadLetter, route.To, reader)
	}
	return change.without(func(key string) bool { return key == keyDeadLetter })
}

func (p *planner) warnOfExposure(at path, route access.DeadLetterRoute) {
	if reader, exposes := p.exposures[route]; exposes {
		p.warnings.add(at, "topic %s will no longer inherit a deny, so %s may be able to read its failed jobs: add a deny for that topic",
			route.To, cmp.Or(reader, "a denied client"))
	}
}
