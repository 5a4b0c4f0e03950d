package api

import (
	"context"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// Quota has a principal's limits. A limit that is absent or 0 comes from its roles and groups, or from the default quota.
type Quota struct {
	ProduceBytes uint64 `json:"produce_bytes,omitempty" doc:"Bytes produced per second on each node."`
	FetchBytes   uint64 `json:"fetch_bytes,omitempty" doc:"Bytes consumed per second on each node."`
	Connections  uint32 `json:"connections,omitempty" doc:"Connections to each node."`
	Topics       uint32 `json:"topics,omitempty" doc:"Topics that the principal can manage."`
	Partitions   uint32 `json:"partitions,omitempty" doc:"Partitions of those topics."`
	Groups       uint32 `json:"groups,omitempty" doc:"Groups that the principal can join or manage."`

	TransactionalIDs *uint32 `json:"transactional_ids,omitempty" doc:"Transactional IDs. A PUT without this field keeps the current limit, and 0 removes it."`
}

func quotaOf(q pulsemq.Quota) Quota {
	quota := Quota{ProduceBytes: q.ProduceBytes, FetchBytes: q.FetchBytes, Connections: q.Connections,
		Topics: q.Topics, Partitions: q.Partitions, Groups: q.Groups}
	if q.TransactionalIDs != 0 {
		quota.TransactionalIDs = &q.TransactionalIDs
	}
	return quota
}

// PrincipalQuota is the quota of a principal, or the default quota.
type PrincipalQuota struct {
	Principal string `json:"principal" doc:"The name with its prefix, or default."`
	Quota
}

func (a *API) quotaRoutes() {
	route(a, all, operation("GET /quotas", "listQuotas",
		"List all quotas, or only your own if you lack the secure permission"), listQuotas)
	register(a, all, operation("PUT /quotas/{principal}", "setQuota",
		"Replace a principal's quota, or the default quota"), setQuota)
}

func listQuotas(ctx context.Context, c *caller, _ *struct{}) (List[PrincipalQuota], error) {
	quotas := listOf[PrincipalQuota](nil)
	described, err := c.Admin().DescribeAccess(ctx)
	if err != nil {
		return quotas, err
	}
	for _, p := range described.Principals {
		if p.Quota != (pulsemq.Quota{}) {
			quotas.Items = append(quotas.Items, PrincipalQuota{p.Name, quotaOf(p.Quota)})
		}
	}
	return quotas, nil
}

func setQuota(ctx context.Context, c *caller, in *struct {
	Principal string `path:"principal" doc:"The name with its prefix (user:, cert:, token:, role: or group:), or default."`
	Body      Quota
}) (*struct{}, error) {
	q := in.Body
	changes := []pulsemq.AccessChange{{Op: proto.AccessOpSetQuota, Principal: in.Principal,
		Quota: &pulsemq.Quota{ProduceBytes: q.ProduceBytes, FetchBytes: q.FetchBytes, Connections: q.Connections,
			Topics: q.Topics, Partitions: q.Partitions, Groups: q.Groups}}}
	if q.TransactionalIDs != nil {
		changes = append(changes, pulsemq.AccessChange{Op: proto.AccessOpSetTransactionQuota, Principal: in.Principal,
			Quota: &pulsemq.Quota{TransactionalIDs: *q.TransactionalIDs}})
	}
	return nil, c.Admin().AlterAccess(ctx, changes...)
}
