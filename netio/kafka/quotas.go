package kafka

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

// Kafka's byte rates for a user are PulseMQ's produce and fetch quotas. Its other quotas have no
// equivalent, so they can't be set and are never listed.
const (
	entityUser     = "user"
	entityClientID = "client-id"
	entityIP       = "ip"

	produceRateKey = "producer_byte_rate"
	fetchRateKey   = "consumer_byte_rate"
)

var (
	invalidQuota = proto.CodeInvalidRequest.Errorf

	errQuotaEntity    = invalidQuota("quotas for client IDs and IP addresses are not supported: set the quota on one user, or on the default user")
	errQuotaTwice     = invalidQuota("the request changes the same quota twice")
	errQuotaAnonymous = invalidQuota("quotas apply only to authenticated clients: enable authentication, and connect as an administrator")
)

// quotaPrincipal returns the principal for the name of a user entity, which is nil for the default
// user. The names of certificates and tokens keep their prefixes.
func quotaPrincipal(name *string) string {
	switch {
	case name == nil:
		return access.Default
	case access.Kind(*name) == access.Cert, access.Kind(*name) == access.Token:
		return *name
	}
	return access.User + *name
}

// quotaEntityName is the inverse of quotaPrincipal.
func quotaEntityName(principal string) *string {
	if principal == access.Default {
		return nil
	}
	return new(strings.TrimPrefix(principal, access.User))
}

func (s *session) describeQuotas(m *kmsg.DescribeClientQuotasRequest) {
	response, e := &kmsg.DescribeClientQuotasResponse{}, checkQuotaFilter(m.Components)
	// An anonymous client gets an empty list.
	if s.conn.Principal != netio.Anonymous && s.conn.Allow(proto.ResourceCluster, "", access.DescribeQuotas) != nil {
		e = errClusterNotAllowed
	}
	if response.ErrorCode, response.ErrorMessage = errorOf(e); e != nil {
		s.respond(response)
		return
	}
	response.Entries = []kmsg.DescribeClientQuotasResponseEntry{} // clients expect null only with an error
	for _, entry := range s.policy().Entries() {
		if access.HasMembers(entry.Name) { // Kafka has no entity type for a role or a group
			continue
		}
		if rates := ratesOf(&entry.Quota); rates != nil && matchesQuotaFilter(m, entry.Name) {
			response.Entries = append(response.Entries, kmsg.DescribeClientQuotasResponseEntry{
				Entity: []kmsg.DescribeClientQuotasResponseEntryEntity{
					{Type: entityUser, Name: quotaEntityName(entry.Name)}},
				Values: rates})
		}
	}
	s.respond(response)
}

func ratesOf(q *proto.AccessQuota) (rates []kmsg.DescribeClientQuotasResponseEntryValue) {
	add := func(key string, bytes uint64) {
		if bytes != 0 {
			rates = append(rates, kmsg.DescribeClientQuotasResponseEntryValue{Key: key, Value: float64(bytes)})
		}
	}
	add(fetchRateKey, q.FetchBytes)
	add(produceRateKey, q.ProduceBytes)
	return rates
}

func checkQuotaFilter(components []kmsg.DescribeClientQuotasRequestComponent) *proto.Error {
	unused := []string{entityUser, entityClientID, entityIP}
	for _, c := range components {
		i := slices.Index(unused, c.EntityType)
		switch {
		case i < 0:
			return invalidQuota("the entity type %s is unknown or repeated: a filter can have user, client-id and ip once each",
				core.Quote(c.EntityType))
		case c.MatchType < kmsg.QuotasMatchTypeExact || c.MatchType > kmsg.QuotasMatchTypeAny:
			return invalidQuota("invalid match type %d: must be 0 (exact), 1 (default) or 2 (any)", c.MatchType)
		case (c.MatchType == kmsg.QuotasMatchTypeExact) != (c.Match != nil):
			return invalidQuota("an exact match needs a name, and other matches can't have one")
		}
		unused = slices.Delete(unused, i, i+1)
	}
	return nil
}

func matchesQuotaFilter(m *kmsg.DescribeClientQuotasRequest, principal string) bool {
	for _, c := range m.Components {
		if c.EntityType != entityUser ||
			c.MatchType != kmsg.QuotasMatchTypeAny && quotaPrincipal(c.Match) != principal {
			return false
		}
	}
	return len(m.Components) > 0 || !m.Strict
}

func (s *session) allowQuotaChange() *proto.Error {
	switch {
	case s.conn.Principal == netio.Anonymous:
		return errQuotaAnonymous
	case s.conn.Allow(proto.ResourceCluster, "", access.AlterQuotas) != nil:
		return errClusterNotAllowed
	}
	return nil
}

func (s *session) alterQuotas(m *kmsg.AlterClientQuotasRequest) {
	denied := s.allowQuotaChange()
	principals, rejected := make([]string, len(m.Entries)), make([]*proto.Error, len(m.Entries))
	var edit accessEdit
	for i := range m.Entries {
		var changes []proto.AccessChange
		if rejected[i] = denied; denied == nil {
			changes, rejected[i] = quotaChanges(&m.Entries[i])
		}
		for _, c := range changes {
			// Removing a quota must not create its user.
			needed := *c.Quota != proto.AccessQuota{} || s.policy().Entry(c.Principal) != nil ||
				edit.changes[c.Principal] != nil
			if principals[i] = c.Principal; needed && !m.ValidateOnly {
				edit.add(c)
			}
		}
	}
	s.applyEdit(&edit, func(failed map[string]*proto.Error) {
		results := make([]kmsg.AlterClientQuotasResponseEntry, len(m.Entries))
		for i := range results {
			r := &results[i]
			r.ErrorCode, r.ErrorMessage = errorOf(cmp.Or(rejected[i], failed[principals[i]]))
			for _, e := range m.Entries[i].Entity {
				r.Entity = append(r.Entity, kmsg.AlterClientQuotasResponseEntryEntity{Type: e.Type, Name: e.Name})
			}
		}
		s.respond(&kmsg.AlterClientQuotasResponse{Entries: results})
	})
}

// quotaChanges translates the changes to one entity. It rejects all of them if one is invalid.
func quotaChanges(entry *kmsg.AlterClientQuotasRequestEntry) ([]proto.AccessChange, *proto.Error) {
	if len(entry.Entity) != 1 || entry.Entity[0].Type != entityUser {
		return nil, errQuotaEntity
	}
	principal := quotaPrincipal(entry.Entity[0].Name)
	if problem := access.NameProblem(principal); problem != "" {
		return nil, invalidQuota("%s; for a certificate or a token, write cert:NAME or token:NAME", problem)
	}
	var changes []proto.AccessChange
	for _, op := range entry.Ops {
		c := proto.AccessChange{Principal: principal, Quota: new(proto.AccessQuota)}
		var rate *uint64
		switch {
		case op.Key == produceRateKey:
			c.Op, rate = proto.AccessOpSetProduceQuota, &c.Quota.ProduceBytes
		case op.Key == fetchRateKey:
			c.Op, rate = proto.AccessOpSetFetchQuota, &c.Quota.FetchBytes
		case op.Remove: // tools that reconcile quotas remove every key that they don't set
			continue
		default:
			return nil, invalidQuota("the quota %s is not supported: must be %s or %s", core.Quote(op.Key),
				produceRateKey, fetchRateKey)
		}
		switch {
		case slices.ContainsFunc(changes, func(other proto.AccessChange) bool { return other.Op == c.Op }):
			return nil, errQuotaTwice
		case op.Remove:
		case op.Value != math.Trunc(op.Value) || op.Value < access.QuotaBytesMin || op.Value > access.QuotaBytesMax:
			return nil, invalidQuota("%s=%v: must be a whole number from %d to %d", op.Key, op.Value,
				access.QuotaBytesMin, int64(access.QuotaBytesMax))
		default:
			*rate = uint64(op.Value)
		}
		changes = append(changes, c)
	}
	return changes, nil
}
