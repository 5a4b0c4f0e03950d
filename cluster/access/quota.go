package access

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// Default is the name of the entry that has the default quota. Nobody can authenticate as it.
const Default = "default"

// QuotaOf returns the limits that apply to a principal with the given permissions. Any limit that
// the principal's own quota doesn't set comes from the default quota. Administrators are exempt
// from the default quota, so that it can never keep them from changing it.
func (p *Policy) QuotaOf(name string, permissions *Permissions) (q proto.AccessQuota) {
	if e := p.Entry(name); e != nil {
		q = e.Quota
	}
	e := p.Entry(Default)
	if e == nil || permissions.IsAdmin() {
		return q
	}
	return proto.AccessQuota{
		ProduceBytes: cmp.Or(q.ProduceBytes, e.Quota.ProduceBytes),
		FetchBytes:   cmp.Or(q.FetchBytes, e.Quota.FetchBytes),
		Connections:  cmp.Or(q.Connections, e.Quota.Connections),
		Topics:       cmp.Or(q.Topics, e.Quota.Topics),
		Partitions:   cmp.Or(q.Partitions, e.Quota.Partitions),
		Groups:       cmp.Or(q.Groups, e.Quota.Groups),

		TransactionalIDs: cmp.Or(q.TransactionalIDs, e.Quota.TransactionalIDs),
	}
}

// QuotaChanges returns the changes that replace a principal's quota. The limit on transactional IDs gets
// a change of its own, which can remove that limit, and which a broker of release 0.3 does not ignore.
func QuotaChanges(principal string, has, wanted proto.AccessQuota) []proto.AccessChange {
	others := wanted
	others.TransactionalIDs = 0
	changes := []proto.AccessChange{{Op: proto.AccessOpSetQuota, Principal: principal, Quota: &others}}
	if has.TransactionalIDs != wanted.TransactionalIDs {
		changes = append(changes, proto.AccessChange{Op: proto.AccessOpSetTransactionQuota, Principal: principal,
			Quota: &proto.AccessQuota{TransactionalIDs: wanted.TransactionalIDs}})
	}
	return changes
}

// IsAdmin reports whether the permissions include secure on the cluster.
func (p *Permissions) IsAdmin() bool { return p.On(proto.ResourceCluster, "")&secure != 0 }

// Creatable returns the names and prefixes under which p allows creating topics or groups. Existing
// topics and groups that match them count toward the principal's quota.
func (p *Permissions) Creatable(resource proto.Resource) (names, prefixes []string) {
	const creating = 1<<Create | 1<<AlterConfigs | 1<<Alter | join
	if resource == proto.ResourceTopic && p.On(proto.ResourceCluster, "").Has(Create) {
		return nil, []string{""}
	}
	for _, layer := range p.layers {
		for s, e := range layer[resource].all {
			switch {
			case e.allowed&creating == 0:
			case s.prefix:
				prefixes = append(prefixes, s.name)
			default:
				names = append(names, s.name)
			}
		}
	}
	slices.Sort(names)
	slices.Sort(prefixes)
	return slices.Compact(names), slices.Compact(prefixes)
}
