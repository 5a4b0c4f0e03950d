package spec

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// A dead-letter topic inherits the denies on reading its sources. A standby that lacks a source lacks that deny too.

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

// gains reports whether the reader loses a deny on a topic if its permissions change, and can then read the topic.
func (r DeniedReader) gains(topic string, has, gets *access.Permissions) bool {
	reads := func(p *access.Permissions) bool { return p.On(proto.ResourceTopic, topic).Has(proto.RightConsume) }
	return deniesReading(has, topic) && !deniesReading(gets, topic) && (reads(gets) || slices.ContainsFunc(r.others, reads))
}

// DeniedRoutes returns the dead-letter topics that can inherit a reader's deny.
func DeniedRoutes(readers []DeniedReader, all access.DeadLetterTopics) access.DeadLetterTopics {
	denied, routes := access.DeadLetterTopics{Topics: map[string]string{}, Groups: all.Groups, Former: all.Former}, all.Routes()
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
