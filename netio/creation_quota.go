package netio

import (
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Only shards know whether a request creates a topic or a group, so they enforce the quotas on
// those. Conn.TrySubmit attaches the quota to the requests of every protocol.

// creationQuota returns a principal's quota in the form that shards need, or nil.
func creationQuota(principal string, quota proto.AccessQuota, permissions *access.Permissions) *mail.Quota {
	if quota.Topics|quota.Partitions|quota.Groups == 0 {
		return nil
	}
	q := &mail.Quota{Principal: principal, Topics: int(quota.Topics),
		Partitions: int(quota.Partitions), Groups: int(quota.Groups)}
	q.TopicScope.Names, q.TopicScope.Prefixes = permissions.Creatable(proto.ResourceTopic)
	q.GroupScope.Names, q.GroupScope.Prefixes = permissions.Creatable(proto.ResourceGroup)
	return q
}

func attachQuota(r *mail.Request, q *mail.Quota) {
	switch body := r.Body.(type) {
	case *mail.GroupCommand:
		if q.Groups > 0 {
			body.Quota = q
		}
	case *proto.CreateTopicRequest, *proto.AlterTopicRequest, *proto.MetadataRequest, *mail.Assigned, *mail.Batch:
		if q.Topics+q.Partitions > 0 {
			r.Body = &mail.Limited{Body: body, Quota: q}
		}
	}
}

// IDOwner returns the principal in the form that a transaction coordinator needs to enforce its quota.
func (c *Conn) IDOwner() mail.IDOwner {
	if p := c.Principal; p.identity != nil {
		return mail.IDOwner{Principal: p.Name, IDsMax: int(p.quota.TransactionalIDs)}
	}
	return mail.IDOwner{}
}
