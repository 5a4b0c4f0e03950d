package access

import (
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// Undisclosed is the principal of the ACLs that UndisclosedDenies returns. No client has it.
const Undisclosed = "Undisclosed:*"

// MayReview reports whether a client may list all principals without the secure permission. Kafka's requests
// already show such a client all users, grants, ACLs and quotas.
func (p *Permissions) MayReview() bool {
	on := p.On(proto.ResourceCluster, "")
	return on.Has(ListACLs) && on.Has(DescribeQuotas)
}

// DeniesReading reports whether an ACL denies reading a topic. Dead-letter topics inherit such a deny.
func DeniesReading(a *ACL) bool {
	return a.Deny && a.Resource == proto.ACLResourceTopic &&
		(a.Operation == proto.ACLOperationRead || a.Operation == proto.ACLOperationAll)
}

// UndisclosedDenies returns the denies on reading the topics that a client may see, without their principals and
// hosts. The result is sorted by CompareACLs.
func (p *Policy) UndisclosedDenies(client *Permissions) (denies []ACL) {
	for _, b := range p.acls.buckets {
		for i := 0; b.deny && i < len(b.acls); i++ {
			if a := b.acls[i]; DeniesReading(&a) && client.allowsAny(proto.ResourceTopic, selector{a.Name, a.Prefix}, see) {
				a.Principal, a.Host, a.Operation = Undisclosed, Wildcard, proto.ACLOperationRead
				denies = append(denies, a)
			}
		}
	}
	slices.SortFunc(denies, CompareACLs)
	return slices.Compact(denies)
}
