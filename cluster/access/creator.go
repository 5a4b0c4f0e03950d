package access

import (
	"net/url"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
)

// creatorGroupBytesMax keeps a token with many groups from using up a topic's space for schedules.
const creatorGroupBytesMax = 256

// foreignMark is the last field of a creator that belongs to another cluster.
const foreignMark = "&f=1"

// stoppedMark is a field of a creator whose schedule didn't run in the cluster that exported it.
const stoppedMark = "&x=1"

// Creator encodes an identity for storage with a cron schedule, as a URL query. Of a long list of groups,
// it keeps those that the policy mentions.
func (p *Policy) Creator(id *Identity) string {
	fields := url.Values{"n": {id.Name}, "g": id.Groups}
	if len(strings.Join(id.Groups, "")) > creatorGroupBytesMax {
		fields["g"] = slices.DeleteFunc(slices.Clone(id.Groups),
			func(group string) bool { return p.Entry(group) == nil && len(p.acls.of(group)) == 0 })
	}
	if id.Subject != "" {
		fields.Set("s", id.Subject)
	}
	if id.Host.IsValid() {
		fields.Set("h", id.Host.String())
	}
	if id.Proxy.IsValid() {
		fields.Set("p", id.Proxy.String())
	}
	return fields.Encode()
}

// ParseCreator decodes the result of Policy.Creator.
func ParseCreator(creator string) *Identity {
	fields, _ := url.ParseQuery(creator)
	return &Identity{Name: fields.Get("n"), Groups: fields["g"], Subject: fields.Get("s"),
		Host: HostOf(fields.Get("h")), Proxy: HostOf(fields.Get("p"))}
}

// ForeignCreator marks the creator of a schedule that is copied to a cluster with other users.
func ForeignCreator(creator string) string {
	if creator == "" || isForeign(creator) {
		return creator
	}
	return creator + foreignMark
}

// StoppedCreator marks an exported creator that may not produce to its topic. In a cluster with other users, its
// schedule then stays stopped until someone sets it again.
func StoppedCreator(creator string) string {
	if isStopped(creator) {
		return creator
	}
	return creator + stoppedMark
}

// UnmarkStopped reverses StoppedCreator, for a cluster that has the same users and can judge the creator itself.
func UnmarkStopped(creator string) string { return strings.TrimSuffix(creator, stoppedMark) }

func isStopped(creator string) bool { return strings.Contains(creator, stoppedMark) }

// Adopt removes the mark of a foreign creator if this policy has that principal, so that deleting it stops the schedule.
func (p *Policy) Adopt(creator string) string {
	if isForeign(creator) && !isStopped(creator) && p.Entry(ParseCreator(creator).Name) != nil {
		return strings.TrimSuffix(creator, foreignMark)
	}
	return creator
}

func isForeign(creator string) bool { return strings.HasSuffix(creator, foreignMark) }

// CreatorPermissions returns the current permissions of a schedule's creator. A deleted or disabled
// principal has none, and neither has a stopped creator.
// A foreign creator that this cluster doesn't know may do whatever no ACL denies.
// It may wait for an index, so it must not run on a shard.
func (p *Policy) CreatorPermissions(creator string) *Permissions {
	id := ParseCreator(creator)
	switch e := p.Entry(id.Name); {
	case isStopped(creator):
		return new(Permissions)
	case id.Name == Anonymous, e == nil && isForeign(creator):
		return p.AnonymousPermissions(id)
	case e == nil && Kind(id.Name) == User, e != nil && e.Disabled:
		return new(Permissions)
	}
	return p.Permissions(id)
}

// DeniesCreator reports whether an ACL denies a schedule's creator writing to a topic. It runs on a
// shard, so it avoids the indexes, which another thread may be building.
func (p *Policy) DeniesCreator(creator, topic string) bool {
	id := ParseCreator(creator)
	return slices.ContainsFunc(p.bucketsOf(id, p.Sources(id)), func(b *aclBucket) bool {
		return b.deny && b.matchesHost(id) && slices.ContainsFunc(b.acls, func(a ACL) bool {
			return (a.Name == Wildcard || strings.HasPrefix(topic, a.Name)) &&
				ACLAffects(&a, proto.ResourceTopic, topic, proto.RightProduce)
		})
	})
}
