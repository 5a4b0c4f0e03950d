package access

import "github.com/pulsemq/pulsemq/proto"

// SeesEverything reports whether a client may see all topics and groups, with their settings.
func (p *Permissions) SeesEverything() bool {
	sees := func(resource proto.Resource) bool {
		return p.On(resource, "").Has(proto.RightSee) && !p.Denies(resource, "", DescribeConfigs)
	}
	return sees(proto.ResourceTopic) && sees(proto.ResourceGroup)
}

// MayReview reports whether a client may list all principals without the secure permission. Kafka's requests
// already show such a client all users, grants, ACLs and quotas. A review adds who has which role, and who is disabled.
func (p *Permissions) MayReview() bool {
	on := p.On(proto.ResourceCluster, "")
	return on.Has(ListACLs) && on.Has(DescribeQuotas)
}
