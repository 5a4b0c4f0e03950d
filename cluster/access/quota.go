package access

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// Default is the name of the entry that has the default quota. Nobody can authenticate as it.
const Default = "default"

// QuotaOf returns the limits that apply to an identity with the given permissions. Each limit comes
// from the principal's own quota, or else from its roles and groups, or else from the default quota.
// Administrators have only their own quota, so that the others can never keep them from changing a quota.
func (p *Policy) QuotaOf(id *Identity, permissions *Permissions) proto.AccessQuota {
	own := p.ownQuota(id.Name)
	if permissions.IsAdmin() {
		return own
	}
	return fillQuota(fillQuota(own, p.MemberQuota(id)), p.ownQuota(Default))
}

// MemberQuota returns the highest value of each limit among an identity's roles and groups.
func (p *Policy) MemberQuota(id *Identity) (q proto.AccessQuota) {
	for _, e := range p.Sources(id) {
		if e.Name == id.Name {
			continue
		}
		q.ProduceBytes = max(q.ProduceBytes, e.Quota.ProduceBytes)
		q.FetchBytes = max(q.FetchBytes, e.Quota.FetchBytes)
		q.Connections = max(q.Connections, e.Quota.Connections)
		q.Topics = max(q.Topics, e.Quota.Topics)
		q.Partitions = max(q.Partitions, e.Quota.Partitions)
		q.Groups = max(q.Groups, e.Quota.Groups)
		q.TransactionalIDs = max(q.TransactionalIDs, e.Quota.TransactionalIDs)
	}
	return q
}

func (p *Policy) ownQuota(name string) proto.AccessQuota {
	if e := p.Entry(name); e != nil {
		return e.Quota
	}
	return proto.AccessQuota{}
}

// fillQuota returns q with the limits that it lacks taken from fallback.
func fillQuota(q, fallback proto.AccessQuota) proto.AccessQuota {
	return proto.AccessQuota{
		ProduceBytes: cmp.Or(q.ProduceBytes, fallback.ProduceBytes),
		FetchBytes:   cmp.Or(q.FetchBytes, fallback.FetchBytes),
		Connections:  cmp.Or(q.Connections, fallback.Connections),
		Topics:       cmp.Or(q.Topics, fallback.Topics),
		Partitions:   cmp.Or(q.Partitions, fallback.Partitions),
		Groups:       cmp.Or(q.Groups, fallback.Groups),

		TransactionalIDs: cmp.Or(q.TransactionalIDs, fallback.TransactionalIDs),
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
