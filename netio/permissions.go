package netio

import (
	"strings"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Sessions check permissions here before forwarding a request (ADR 27 lists two exceptions). The Allow
// methods authorize a client's action: they count denials, write the audit log, and record that the
// connection has used a read permission. May has no side effects, and is for filtering lists.

// usedMax limits a principal's cache of used permissions. The cache is cleared when full.
const usedMax = 10_000

// Permissions returns the connection's current permissions, which other threads may also use.
func (c *Conn) Permissions() *access.Permissions {
	switch {
	case c.login.endReason != "" || !c.LoggedIn():
		return unauthenticated.permissions
	case c.login.authorization != nil:
		return c.login.authorization.permissions
	}
	return c.Principal.permissions
}

// May reports whether the connection has a permission on a topic, a group, a transactional ID, or
// the cluster, whose name is empty.
func (c *Conn) May(resource proto.Resource, name string, permission proto.Right) bool {
	return c.Permissions().On(resource, name).Has(permission)
}

// Allow authorizes a name before it is looked up, so a denial does not reveal whether it exists.
func (c *Conn) Allow(resource proto.Resource, name string, permission proto.Right) *proto.Error {
	if !c.May(resource, name, permission) {
		return c.deny(resource, name, permission)
	}
	c.recordUse(name, permission)
	permission = access.GrantFor(resource, permission)
	p, o := c.Principal, object{resource, name}
	if p.identity != nil && permission != proto.RightSee && len(name) <= core.GroupNameBytesMax &&
		!p.used[o].Has(permission) {
		cacheUsed(p.used, object{resource, strings.Clone(name)}, permission)
		c.Audit(core.AuditAccess, core.AuditOK, access.Object(resource, name), permission.String())
	}
	return nil
}

// AllowUnlessDenied is for a request that is authorized by another permission, but would let the client
// get around a deny ACL.
func (c *Conn) AllowUnlessDenied(resource proto.Resource, name string, permission proto.Right) *proto.Error {
	if c.Permissions().Denies(resource, name, permission) {
		return c.deny(resource, name, permission)
	}
	return nil
}

// AllowTopic is like Allow, but fast enough to call for every batch and fetch. Repeated calls
// don't allocate.
func (c *Conn) AllowTopic(t *core.Topic, permission proto.Right) *proto.Error {
	a := c.login.authorization
	if c.Unrestricted() || a != nil && a.usedTopics[t.Partitions[0].ID].Has(permission) {
		c.recordUse(t.Name, permission)
		return nil
	}
	e := c.Allow(proto.ResourceTopic, t.Name, permission)
	if e == nil && a != nil {
		cacheUsed(a.usedTopics, t.Partitions[0].ID, permission)
	}
	return e
}

// AllowTopicID finds and authorizes a topic by ID. A topic that the connection may not see is
// reported as unknown.
func (c *Conn) AllowTopicID(id core.TopicID, permission proto.Right) (*core.Topic, *proto.Error) {
	if t := c.reactor.view.TopicByID(id); t != nil {
		e := c.AllowTopic(t, permission)
		if e == nil {
			return t, nil
		}
		if c.May(proto.ResourceTopic, t.Name, proto.RightSee) {
			return nil, e
		}
	}
	return nil, c.reactor.UnlessStale(UnknownTopicID(id))
}

// AllowPartition finds a partition that this node may lead, and checks a permission on its topic. If
// anyReplica is set, this node need not lead the partition. The shard then checks whether this node
// has a follower replica of it.
func (c *Conn) AllowPartition(id core.TopicID, number uint32, permission proto.Right,
	anyReplica bool) (*core.Topic, *core.TopicPartition, *proto.Error) {
	topic, e := c.AllowTopicID(id, permission)
	switch {
	case e != nil:
	case uint64(number) >= uint64(len(topic.Partitions)):
		e = c.reactor.UnlessStale(invalidPartition(topic, number))
	case !anyReplica:
		e = c.reactor.CheckMayLead(&topic.Partitions[number])
	}
	if e != nil {
		return nil, nil, e
	}
	return topic, &topic.Partitions[number], nil
}

// AllowTransaction authorizes a transactional ID: produce uses it, see describes it, and manage
// aborts its transaction. Only the owner of an SDK's ID may use it, and the owner needs no grant to
// use or see it.
func (c *Conn) AllowTransaction(id string, permission proto.Right) *proto.Error {
	if permission != proto.RightManage && c.login.endReason == "" &&
		access.OwnsTransaction(c.Principal.Name, id) {
		return c.AllowUnlessDenied(proto.ResourceTransaction, id, permission)
	}
	return c.Allow(proto.ResourceTransaction, id, permission)
}

// VisibleTransactions returns a function that reports whether the connection may see a
// transactional ID. Other threads may call it.
func (c *Conn) VisibleTransactions() func(id string) bool {
	principal, permissions := c.Principal.Name, c.Permissions()
	return func(id string) bool {
		return permissions.On(proto.ResourceTransaction, id).Has(proto.RightSee) ||
			access.OwnsTransaction(principal, id) && !permissions.Denies(proto.ResourceTransaction, id, proto.RightSee)
	}
}

// AllowAnyTopic requires a permission on at least one topic.
func (c *Conn) AllowAnyTopic(permission proto.Right) *proto.Error {
	if c.Permissions().OnAnyTopic(permission) {
		return nil
	}
	return c.denial("topic:*", permission, "any topic")
}

// Readable returns the topics that the connection's patterns may match, for a group's coordinator.
func (c *Conn) Readable() mail.TopicAccess {
	if p := c.Permissions(); !p.ReadsTopic("") {
		return p
	}
	return nil
}

// AllowPattern authorizes a subscription by regular expression. The coordinator leaves out the topics
// that are not Readable.
func (c *Conn) AllowPattern(pattern string, permission proto.Right) *proto.Error {
	for _, prefix := range access.PatternPrefixes(pattern) {
		c.recordRead(readPrefix, prefix)
	}
	return c.AllowAnyTopic(permission)
}

func cacheUsed[K comparable](used map[K]access.PermissionSet, key K, permission proto.Right) {
	if len(used) >= usedMax {
		clear(used)
	}
	used[key] |= 1 << permission
}

func (c *Conn) deny(resource proto.Resource, name string, permission proto.Right) *proto.Error {
	if resource == proto.ResourceTopic {
		if permission == proto.RightSee && !c.login.previewing { // a consumer that can't look up its topic never gets to read it
			c.recordFailedRead(c.reactor.view.TopicByName(name), proto.CodeNotAllowed, true)
		}
		name, _ = proto.ScheduledFor(name) // grants and ACLs name the topic, not its schedule topic
	}
	on := resource.String() + " " + core.Quote(name)
	if resource == proto.ResourceCluster {
		on = "the cluster"
	}
	denied := c.Permissions().Denies(resource, name, permission)
	needed := permission
	if permission = access.GrantFor(resource, permission); denied {
		if on += ": an ACL denies it"; permission == proto.RightConsume {
			on += ", on this topic or on one whose failed jobs it can receive"
		}
		return c.denial(access.Object(resource, name), permission, on)
	}
	// An ACL can give a part of a grantable permission, so name the part that is missing.
	switch {
	case needed == access.DescribeConfigs:
		on += "; reading settings needs that grant or a DescribeConfigs ACL, which Read and Describe don't include"
	case needed == proto.RightOperate && c.May(resource, name, access.DescribeCluster):
		on += "; a Describe ACL is not enough for monitoring: run pulsectl grant operate"
	}
	// Clients look up a topic before they use it, so both producers and consumers are denied the
	// "see" permission first. Name the permissions that they really need.
	if resource == proto.ResourceTopic && permission == proto.RightSee && needed != access.DescribeConfigs {
		on += "; sending messages needs produce and reading them needs consume, and both include see"
	}
	if resource == proto.ResourceTransaction && permission == proto.RightSee {
		on += "; using a transactional ID needs produce, which includes see"
	}
	if c.Principal == Anonymous {
		on += "; without authentication, use the socket in the data directory: pulsectl --brokers unix:DATA/" +
			SocketName
	}
	return c.denial(access.Object(resource, name), permission, on)
}

func (c *Conn) denial(object string, permission proto.Right, on string) *proto.Error {
	if !c.login.previewing {
		c.reactor.Stats.Denials++
		c.Audit(core.AuditAccess, core.AuditDenied, object, permission.String())
	}
	return proto.CodeNotAllowed.Errorf("%s does not have the %v permission on %s", c.Principal.Name,
		permission, on)
}
