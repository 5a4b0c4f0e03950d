package spec

import (
	"cmp"
	"fmt"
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
	name        string
	permissions *access.Permissions
	others      []*access.Permissions // the client may also have the allows of these
}

// DeniedReaders returns the denied readers of a complete policy, with one entry for each set of hosts.
func DeniedReaders(policy *access.Policy) (readers []DeniedReader) {
	if !policy.HasDenies() {
		return nil
	}
	names, hasUsers := map[string]bool{}, false
	for _, acl := range policy.ACLs() {
		names[access.PrincipalOf(acl.Principal)] = true
	}
	for _, e := range policy.Entries() {
		names[e.Name], hasUsers = true, hasUsers || access.Kind(e.Name) == access.User
	}
	if slices.ContainsFunc(sortedKeys(names), func(name string) bool { return access.Kind(name) == access.Group }) {
		for _, acl := range policy.ACLs() { // a token needs no entry to get the allows of a group
			for _, name := range namesOf(acl) {
				if access.Kind(name) == access.Token {
					names[name] = true
				}
			}
		}
	}
	maps.DeleteFunc(names, func(name string, _ bool) bool { return name == access.Default || access.Kind(name) == access.Role })
	byKind := map[string][]*access.Permissions{}
	for _, name := range sortedKeys(names) {
		id := identityOf(name)
		if e := policy.Entry(id.Name); e != nil && slices.Contains(e.Roles, access.RoleAdmin) { // no deny applies to it
			continue
		}
		for _, id.Host = range hostsOf(policy, id) {
			permissions := policy.Permissions(&id)
			byKind[kindOf(name)] = append(byKind[kindOf(name)], permissions)
			if deniesReading(permissions, "") {
				readers = append(readers, DeniedReader{name: name, permissions: permissions})
			}
		}
	}
	// Only the identity provider knows which groups a token is in, and only a certificate has both its name and its subject.
	groupsAndTokens := slices.Concat(byKind[access.Group], byKind[access.Token])
	for i := range readers {
		switch r := &readers[i]; {
		case kindOf(r.name) == kindSubject:
			r.others = byKind[access.Cert]
		case access.Kind(r.name) == access.Cert:
			r.others = byKind[kindSubject]
		case access.Kind(r.name) == access.Token:
			r.others = byKind[access.Group]
		case access.Kind(r.name) == access.Group:
			r.others = groupsAndTokens
		case r.name == access.User+"ANONYMOUS", r.name == access.User+access.Wildcard && !hasUsers:
			r.others = []*access.Permissions{access.Unauthenticated}
		}
	}
	return readers
}

const kindSubject = "subject"

// kindOf is like access.Kind, but distinguishes a certificate's subject from a user.
func kindOf(principal string) string {
	if identityOf(principal).Subject != "" {
		return kindSubject
	}
	return access.Kind(principal)
}

// hostsOf returns the first address of each range of hosts to which the same ACLs of a client apply.
func hostsOf(policy *access.Policy, id access.Identity) []netip.Addr {
	hosts := []netip.Addr{netip.IPv4Unspecified()}
	for _, acl := range policy.ACLsOf(&id) {
		if network := access.NetworkOf(acl.Host).Masked(); network.IsValid() {
			hosts = append(hosts, network.Addr(), cmp.Or(access.LastAddress(network).Next(), network.Addr()), netip.IPv6Unspecified())
		}
	}
	slices.SortFunc(hosts, netip.Addr.Compare)
	return slices.Compact(hosts)
}

// findExposures finds the dead-letter routes whose end would let a denied reader read failed jobs. A new route
// doesn't make up for one that ends, because it comes later or may be left out itself.
func (p *planner) findExposures() {
	p.exposures = p.exposuresOf(p.DeniedReaders)
	for route := range p.exposuresOf(p.CurrentReaders) {
		_, stays := p.exposures[route]
		p.restrictFirst = p.restrictFirst || !stays || p.Prune
	}
}

func (p *planner) exposuresOf(readers []DeniedReader) map[access.DeadLetterRoute]string {
	before, kept := p.deadLetterRoutes()
	if len(before) == len(kept) {
		return nil
	}
	exposures := map[access.DeadLetterRoute]string{}
	ending := slices.DeleteFunc(slices.Clone(before), func(r access.DeadLetterRoute) bool { return slices.Contains(kept, r) })
	for _, reader := range readers {
		has, gets := reader.permissions.WithDeadLetters(before), reader.permissions.WithDeadLetters(kept)
		gains := func(topic string) bool {
			return p.remains(topic) && reader.gains(topic, has, gets)
		}
		for _, route := range ending {
			if _, found := exposures[route]; !found && deniesReading(has, route.From) && slices.ContainsFunc(p.deadLetterChain(route.To), gains) {
				exposures[route] = reader.name
			}
		}
	}
	return exposures
}

// gains reports whether the reader loses a deny on a topic if its permissions change, and can then read the topic.
func (r DeniedReader) gains(topic string, has, gets *access.Permissions) bool {
	reads := func(p *access.Permissions) bool { return p.On(proto.ResourceTopic, topic).Has(proto.RightConsume) }
	return deniesReading(has, topic) && !deniesReading(gets, topic) && (reads(gets) || slices.ContainsFunc(r.others, reads))
}

// DeniedRoutes returns the dead-letter topics that can inherit a reader's deny.
func DeniedRoutes(readers []DeniedReader, all access.DeadLetterTopics) access.DeadLetterTopics {
	denied, routes := access.DeadLetterTopics{Topics: map[string]string{}, Groups: all.Groups}, all.Routes()
	for _, reader := range readers {
		has := reader.permissions.WithDeadLetters(routes)
		for from, to := range all.Topics {
			if deniesReading(has, from) {
				denied.Topics[from] = to
			}
		}
	}
	return denied
}

// Exposures returns the topics that inherit a deny in one cluster, but not in another with the same policy. Each has
// the name of a reader that can read it there.
func Exposures(readers []DeniedReader, from, to access.DeadLetterTopics) map[string]string {
	exposures, before, after := map[string]string{}, from.Routes(), to.Routes()
	if slices.Equal(before, after) {
		return exposures
	}
	for _, reader := range readers {
		has, gets := reader.permissions.WithDeadLetters(before), reader.permissions.WithDeadLetters(after)
		for _, route := range before {
			if exposures[route.To] == "" && reader.gains(route.To, has, gets) {
				exposures[route.To] = reader.name
			}
		}
	}
	return exposures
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
// jobs. Pruning may end a deny, so it only gets a warning. So does a caller who can't find out.
func (p *planner) keepInheritedDenies(kind, name string, at path, change settingsChange) settingsChange {
	route := access.DeadLetterRoute{From: name, To: p.actual.topics[name].own[keyDeadLetter]}
	config := p.wanted.Topics[name].Config
	if kind == KindGroup {
		route, config = access.DeadLetterRoute{To: p.actual.groups[name].own[keyDeadLetter]}, p.wanted.Groups[name].Config
	}
	if !change.touches(keyDeadLetter) {
		return change
	}
	reader, exposes := p.exposures[route]
	if !exposes || p.Prune {
		p.warnOfExposure(at, route)
		return change
	}
	text := fmt.Sprintf("keeps %s=%s, because changing it would end the deny that keeps %s from reading the failed jobs there; "+
		"add a deny for topic %[2]s, or add --prune", keyDeadLetter, route.To, reader)
	_, requested := config[keyDeadLetter]
	p.unresolved = append(p.unresolved, Change{Kind: kind, Name: name, Text: text, Unresolved: true, Requested: requested, at: at})
	return change.without(func(key string) bool { return key == keyDeadLetter })
}

// warnOfExposure warns if the end of a route exposes failed jobs, or if the caller can't rule that out.
func (p *planner) warnOfExposure(at path, route access.DeadLetterRoute) {
	if reader, exposes := p.exposures[route]; exposes {
		p.warnings.add(at, "topic %s will no longer inherit a deny, so %s may be able to read its failed jobs: add a deny for that topic",
			route.To, reader)
	} else if p.HiddenReaders && route.To != "" && route.To != core.FollowTopic && p.remains(route.To) {
		p.warnings.add(at, "if topic %s inherits a deny as a dead-letter topic, this change ends that deny and can expose its failed jobs; "+
			"%s may not list all permissions, so ask an administrator to check", route.To, p.Caller.Name)
	}
}
