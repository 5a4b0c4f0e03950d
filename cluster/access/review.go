package access

import "github.com/pulsemq/pulsemq/proto"

// MayReview reports whether a client may list all principals without the secure permission. Kafka's requests
// already show such a client all users, grants, ACLs and quotas. A review adds who has which role, and who is disabled.
func (p *Permissions) MayReview() bool {
	on := p.On(proto.ResourceCluster, "")
	return on.Has(ListACLs) && on.Has(DescribeQuotas)
}
