package access

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Object formats the resource of a permission, as in topic:orders.
func Object(resource proto.Resource, name string) string {
	if resource == proto.ResourceCluster {
		return resource.String()
	}
	return resource.String() + ":" + name
}

// GrantText formats a grant for people, as in "produce on topic:orders.*".
func GrantText(g *Grant) string {
	text := g.Right.String() + " on " + Object(g.Resource, g.Name)
	switch {
	case g.Prefix:
		return text + "*"
	case strings.HasSuffix(g.Name, "*"):
		return text + " (exact)"
	}
	return text
}

// ParseGrant reads what GrantText writes.
func ParseGrant(text string) (*Grant, error) {
	permission, object, ok := strings.Cut(text, " on ")
	if !ok {
		return nil, errors.New(`a grant must look like "produce on topic:orders.*" or "operate on cluster"`)
	}
	resource, name, _ := strings.Cut(object, ":")
	name, exact := strings.CutSuffix(name, "* (exact)")
	if exact {
		name += "*"
	}
	return NewGrant(permission, resource, name, exact)
}

// NewGrant builds and validates a grant. A trailing * makes the name a prefix, unless exact is set.
func NewGrant(permission, resource, name string, exact bool) (*Grant, error) {
	g := &Grant{Name: name}
	if !exact {
		g.Name, g.Prefix = strings.CutSuffix(name, "*")
	}
	for g.Right.Valid() && g.Right.String() != permission {
		g.Right++
	}
	for g.Resource.Valid() && g.Resource.String() != resource {
		g.Resource++
	}
	switch problem := GrantProblem(g); {
	case !g.Right.Valid():
		return nil, fmt.Errorf("unknown permission %q: must be see, produce, consume, manage, join, operate or secure",
			permission)
	case !g.Resource.Valid():
		return nil, fmt.Errorf("permissions apply to a topic, a group, a transaction or the cluster, not to %q",
			resource)
	case problem != "":
		return nil, errors.New(problem)
	}
	return g, nil
}

// ChangeText describes a change to a principal, without revealing any part of a verifier.
func ChangeText(c *proto.AccessChange) string {
	text := c.Op.String()
	switch c.Op {
	case proto.AccessOpGrant, proto.AccessOpRevoke:
		if c.Grant != nil {
			text += " " + GrantText(c.Grant)
		}
	case proto.AccessOpAddACL, proto.AccessOpRemoveACL:
		if c.ACL != nil {
			text += " " + ACLText(c.ACL)
		}
	case proto.AccessOpAssign, proto.AccessOpUnassign:
		text += " " + c.Role
	case proto.AccessOpSetSecret:
		if c.KeepOldMs > 0 {
			text += ", keep the old one for " +
				core.FormatDuration(time.Duration(c.KeepOldMs)*time.Millisecond)
		}
	case proto.AccessOpSetVerifier:
		if v := c.Verifier; v != nil && proto.ScramHash(v.Mechanism) != nil {
			if text += " " + v.Mechanism; len(v.Salt) == 0 {
				text += ", remove it"
			}
		}
	case proto.AccessOpSetQuota:
		if q := c.Quota; q != nil {
			text += fmt.Sprintf(" produce=%d fetch=%d connections=%d", q.ProduceBytes, q.FetchBytes,
				q.Connections)
			if q.Topics|q.Partitions|q.Groups != 0 {
				text += fmt.Sprintf(" topics=%d partitions=%d groups=%d", q.Topics, q.Partitions, q.Groups)
			}
			if q.TransactionalIDs != 0 {
				text += fmt.Sprintf(" transactional-ids=%d", q.TransactionalIDs)
			}
		}
	case proto.AccessOpSetProduceQuota:
		if c.Quota != nil {
			text += fmt.Sprintf(" produce=%d", c.Quota.ProduceBytes)
		}
	case proto.AccessOpSetFetchQuota:
		if c.Quota != nil {
			text += fmt.Sprintf(" fetch=%d", c.Quota.FetchBytes)
		}
	case proto.AccessOpSetTransactionQuota:
		if c.Quota != nil {
			text += fmt.Sprintf(" transactional-ids=%d", c.Quota.TransactionalIDs)
		}
	}
	return text
}
