package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// ACLCopy is the result of copying ACLs, or the plan for it.
type ACLCopy struct {
	Executed bool `json:"executed"`
	// Added lists the ACLs that the destination lacked.
	Added   []string `json:"added"`
	Present int      `json:"already_present"`
	// Skipped lists the ACLs that PulseMQ can't store, each with the reason.
	Skipped []string `json:"skipped"`
	// OnlyHere lists the destination's ACLs that the source doesn't have. They are never deleted.
	OnlyHere []string `json:"only_at_destination"`

	missing []access.ACL
	unsafe  error // set if a deny is skipped
}

// sourceACL is one of the source's ACLs, with the reason why PulseMQ can't store it, or "".
type sourceACL struct {
	access.ACL
	problem string
}

// acls returns all of the source's ACLs.
func (s *Source) acls(ctx context.Context) ([]sourceACL, error) {
	response, err := (&kmsg.DescribeACLsRequest{ResourceType: kmsg.ACLResourceTypeAny,
		ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Operation: kmsg.ACLOperationAny,
		PermissionType: kmsg.ACLPermissionTypeAny}).RequestWith(ctx, s.client)
	if err != nil {
		return nil, err
	}
	return aclsOf(response.Resources), kerr.ErrorForCode(response.ErrorCode)
}

func aclsOf(resources []kmsg.DescribeACLsResponseResource) (acls []sourceACL) {
	for _, r := range resources {
		for _, entry := range r.ACLs {
			a := access.ACL{Principal: entry.Principal, Host: entry.Host, Resource: proto.ACLResource(r.ResourceType),
				Name: r.ResourceName, Prefix: r.ResourcePatternType == kmsg.ACLResourcePatternTypePrefixed,
				Operation: proto.ACLOperation(entry.Operation), Deny: entry.PermissionType != kmsg.ACLPermissionTypeAllow}
			problem := access.ACLProblem(&a)
			if !a.Prefix && r.ResourcePatternType != kmsg.ACLResourcePatternTypeLiteral {
				problem = "its pattern is neither literal nor prefixed"
			}
			acls = append(acls, sourceACL{a, problem})
		}
	}
	slices.SortFunc(acls, func(a, b sourceACL) int { return access.CompareACLs(a.ACL, b.ACL) })
	return slices.Compact(acls)
}

// compareACLs plans a copy.
func compareACLs(source []sourceACL, destination []access.ACL) *ACLCopy {
	c := &ACLCopy{Added: []string{}, Skipped: []string{}, OnlyHere: []string{}}
	unmatched := map[access.ACL]bool{}
	for _, a := range destination {
		unmatched[a] = true
	}
	for _, a := range source {
		switch text := access.ACLText(&a.ACL); {
		case a.problem != "":
			c.Skipped = append(c.Skipped, text+": "+a.problem)
			if a.Deny {
				c.unsafe = fmt.Errorf("cannot copy the ACL %q: %s. Nothing was copied, because the other ACLs would allow too much. Replace it at the source",
					text, a.problem)
			}
		case unmatched[a.ACL]:
			delete(unmatched, a.ACL)
			c.Present++
		default:
			c.Added, c.missing = append(c.Added, text), append(c.missing, a.ACL)
		}
	}
	for _, a := range destination {
		if unmatched[a] {
			c.OnlyHere = append(c.OnlyHere, access.ACLText(&a))
		}
	}
	return c
}

// CopyACLs adds the source's ACLs to the destination, or only lists them unless execute is set. It ignores the
// selections, because a deny on one name can restrict an allow on another. It stores no allow before all denies.
func (m *Mirror) CopyACLs(ctx context.Context, execute bool) (*ACLCopy, error) {
	if err := m.requireKafka(ctx); err != nil {
		return nil, err
	}
	source, err := within(ctx, m, m.source.acls)
	if errors.Is(err, kerr.SecurityDisabled) {
		return nil, errors.New("the source has no ACLs to copy, because it doesn't check permissions")
	} else if err != nil {
		return nil, fmt.Errorf("cannot list the source's ACLs, which needs Describe on its cluster: %w", err)
	}
	destination, err := within(ctx, m, m.admin.ACLs)
	if err != nil {
		return nil, fmt.Errorf("cannot list the destination's ACLs: %w", err)
	}
	c := compareACLs(source, destination)
	if c.unsafe != nil || !execute {
		return c, c.unsafe
	}
	ctx, cancel := m.request(ctx)
	defer cancel()
	if err := m.admin.CreateACLs(ctx, c.missing...); err != nil { // it sends the denies first
		return nil, fmt.Errorf("cannot store all ACLs: %w; fix that, and run the command again", err)
	}
	c.Executed = true
	return c, nil
}

// requireKafka fails if the source may be PulseMQ. That lists its grants as ACLs, whose copies could allow more.
func (m *Mirror) requireKafka(ctx context.Context) error {
	if _, err := m.connect(ctx); err != nil {
		return err
	}
	if err := m.identifySource(ctx); err != nil {
		return fmt.Errorf("cannot confirm that the source is Kafka, which needs DescribeConfigs on one of its topics: %w", err)
	}
	if m.source.isPulseMQ.Load() {
		return errors.New("the source is PulseMQ; copy its permissions with pulsectl mirror run --users, or with pulsectl backup --users-only and pulsectl restore --users-only")
	}
	return nil
}
