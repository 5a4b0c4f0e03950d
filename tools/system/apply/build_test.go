package apply

import (
	"cmp"
	"encoding/base64"
	"maps"
	"slices"
	"strings"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// buildTopics creates a file's topics, groups and schedules on an empty broker. It uses the SDK instead of
// apply, so that the result shows what the file means.
func (s *site) buildTopics(f file) {
	if t, listed := f.Topics[deadLetterTopic]; listed {
		must(s.admin.CreateTopic(s.ctx, t.spec(deadLetterTopic)))
	}
	for name, t := range f.Topics {
		if name != deadLetterTopic {
			must(s.admin.CreateTopic(s.ctx, t.spec(name)))
		}
	}
	for name, g := range f.Groups {
		if len(g.Config) > 0 {
			check(s.admin.AlterQueue(s.ctx, name, pulsemq.QueueChange{Set: g.Config, AllowDataLoss: true}))
		}
	}
	groups := slices.Sorted(maps.Keys(f.Groups)) // the order in which apply lists them in queue.groups
	for name, t := range f.Queues {
		queue := pulsemq.QueueSpec{Name: name, Partitions: t.Partitions, Replicas: t.Replicas, Config: t.Config}
		if i := slices.IndexFunc(groups, func(g string) bool { return slices.Contains(f.Groups[g].Topics, name) }); i >= 0 {
			queue.Group = groups[i]
		}
		must(s.admin.CreateQueue(s.ctx, queue))
	}
	for _, name := range groups {
		for _, topic := range f.Groups[name].Topics {
			must(s.admin.CreateQueue(s.ctx, pulsemq.QueueSpec{Name: topic, Group: name, KeepTopic: true}))
		}
	}
	for topic, t := range f.allTopics() {
		for name, schedule := range t.Schedules {
			must(s.admin.SetSchedule(s.ctx, schedule.native(topic, name)))
		}
	}
}

func (t topic) spec(name string) pulsemq.TopicSpec {
	return pulsemq.TopicSpec{Name: name, Partitions: t.Partitions, Replicas: t.Replicas, Config: t.Config}
}

func (s schedule) native(topic, name string) pulsemq.Schedule {
	m := pulsemq.Message{Topic: topic, Key: []byte(s.Key), Value: []byte(s.Value), Priority: s.Priority}
	if s.Base64 {
		m.Key, m.Value = must(base64.StdEncoding.DecodeString(s.Key)), must(base64.StdEncoding.DecodeString(s.Value))
	}
	for _, header := range s.Headers {
		key, value, _ := strings.Cut(header, "=")
		m.Headers = append(m.Headers, pulsemq.Header{Key: key, Value: []byte(value)})
	}
	if s.Partition != nil {
		m.Partition = pulsemq.PartitionNumber(*s.Partition)
	}
	catchUps := map[string]pulsemq.CatchUp{"": pulsemq.CatchUpLatest, "latest": pulsemq.CatchUpLatest,
		"all": pulsemq.CatchUpAll, "none": pulsemq.CatchUpNone}
	return pulsemq.Schedule{Name: name, Cron: s.Cron, TimeZone: s.Zone, CatchUp: catchUps[s.CatchUp], Message: m}
}

// policy is a set of principals and ACLs.
type policy struct {
	principals []pulsemq.Principal
	acls       []pulsemq.ACL
}

// ownerOf returns the principal that an ACL belongs to, as in user:alice for User:alice.
func ownerOf(aclPrincipal string) string { return strings.ToLower(aclPrincipal) }

func (a acl) native(principal string) pulsemq.ACL {
	resources := map[string]proto.ACLResource{"topic": proto.ACLResourceTopic, "group": proto.ACLResourceGroup,
		"cluster": proto.ACLResourceCluster}
	operations := map[string]proto.ACLOperation{"read": proto.ACLOperationRead, "write": proto.ACLOperationWrite,
		"describe": proto.ACLOperationDescribe, "describe_configs": proto.ACLOperationDescribeConfigs}
	return pulsemq.ACL{Principal: principal, Host: cmp.Or(a.Host, "*"), Resource: resources[a.Resource], Name: a.Name,
		Prefix: a.Prefix, Operation: operations[a.Operation], Deny: a.Effect == "deny"}
}

// policyOf returns the policy of an access section, and the parts of kept that the section doesn't mention.
func policyOf(section map[string]principal, kept policy) (p policy) {
	for name, entry := range section {
		for _, a := range entry.ACLs {
			p.acls = append(p.acls, a.native(name))
		}
		if len(entry.ACLs) == 0 {
			p.principals = append(p.principals, entry.native(name))
		}
	}
	for _, entry := range kept.principals {
		if _, listed := section[entry.Name]; !listed {
			p.principals = append(p.principals, entry)
		}
	}
	for _, a := range kept.acls {
		_, hasACLs := section[a.Principal]
		if _, hasEntry := section[ownerOf(a.Principal)]; !hasACLs && !hasEntry {
			p.acls = append(p.acls, a)
		}
	}
	return p
}

func (p principal) native(name string) pulsemq.Principal {
	q := p.Quota
	entry := pulsemq.Principal{Name: name, Disabled: p.Disabled != nil && *p.Disabled,
		Quota: proto.AccessQuota{ProduceBytes: q.Produce, FetchBytes: q.Fetch, Connections: q.Connections, Topics: q.Topics,
			Partitions: q.Partitions, Groups: q.Groups, TransactionalIDs: q.TransactionalIDs}}
	for _, role := range p.Roles {
		entry.Roles = append(entry.Roles, "role:"+role)
	}
	for _, grant := range p.Grants {
		entry.Grants = append(entry.Grants, *must(access.ParseGrant(grant)))
	}
	return entry
}

// buildPolicy creates a policy on a broker that has none, and gives its users their passwords.
func (s *site) buildPolicy(p policy) {
	var creations, changes []proto.AccessChange
	for _, entry := range p.principals {
		add := func(c proto.AccessChange) {
			c.Principal = entry.Name
			changes = append(changes, c)
		}
		if access.MustBeCreated(entry.Name) {
			creations = append(creations, proto.AccessChange{Op: proto.AccessOpCreate, Principal: entry.Name})
		}
		for _, role := range entry.Roles {
			add(proto.AccessChange{Op: proto.AccessOpAssign, Role: role})
		}
		for _, grant := range entry.Grants {
			add(proto.AccessChange{Op: proto.AccessOpGrant, Grant: &grant})
		}
		if entry.Quota != (proto.AccessQuota{}) {
			changes = append(changes, access.QuotaChanges(entry.Name, proto.AccessQuota{}, entry.Quota)...)
		}
		if entry.Disabled {
			add(proto.AccessChange{Op: proto.AccessOpDisable})
		}
	}
	for _, a := range p.acls {
		changes = append(changes, proto.AccessChange{Op: proto.AccessOpAddACL, ACL: &a})
	}
	check(s.admin.AlterAccess(s.ctx, slices.Concat(creations, changes)...))
	s.setPasswords()
}
