package main

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// allowance is a grant or an ACL that permits a principal's action.
type allowance struct {
	Principal string    `json:"principal"`
	Through   string    `json:"through"` // grant holder: the principal, its group or its role
	Grant     string    `json:"grant"`
	By        string    `json:"granted_by,omitempty"`
	At        time.Time `json:"granted_at,omitzero"`
	ACL       bool      `json:"acl,omitempty"`
}

// accessQuery finds out who has a permission, with the same code that brokers use. Without a host, it
// reports the access that is possible from any host.
type accessQuery struct {
	reported *pulsemq.Access
	wanted   *access.Grant
	policy   *access.Policy // with only the ACLs that affect the permission
	decider  *access.Policy // with all ACLs that apply, rewritten for any host
	routes   []access.DeadLetterRoute
}

func (s *session) newAccessQuery(ctx context.Context, wanted *access.Grant, host string) (*accessQuery, error) {
	address := access.HostOf(host)
	if host != "" && !address.IsValid() {
		return nil, usagef("--host %q is not an IP address", host)
	}
	reported, _, err := s.describeAccess(ctx)
	if err != nil {
		return nil, err
	}
	grants, err := access.NewPolicy(reported.Principals)
	if err != nil {
		return nil, err
	}
	var affecting, applying []access.ACL
	for _, acl := range reported.ACLs {
		if !canMatchHost(acl.Host, address) {
			continue
		}
		if access.ACLAffects(&acl, wanted.Resource, wanted.Name, wanted.Right) {
			affecting = append(affecting, acl)
		}
		if host != "" || !acl.Deny || acl.Host == access.Wildcard {
			acl.Host = access.Wildcard
			applying = append(applying, acl)
		}
	}
	q := &accessQuery{reported: reported, wanted: wanted, policy: grants.WithACLs(affecting),
		decider: grants.WithACLs(applying)}
	if wanted.Right == proto.RightConsume && q.decider.HasDenies() {
		err = s.admin(ctx, q.findRoutes)
	}
	return q, err
}

// findRoutes reads the dead-letter topics of the queue groups and topics that the caller can see.
func (q *accessQuery) findRoutes(ctx context.Context, a *pulsemq.Admin) error {
	all := access.NewDeadLetterTopics()
	groups, err := a.ConfiguredQueues(ctx)
	if err != nil {
		return err
	}
	for _, group := range groups {
		settings, err := a.QueueConfig(ctx, group)
		if err != nil && !errors.Is(err, pulsemq.ErrNotAllowed) {
			return err
		}
		for _, c := range settings {
			if c.Key == proto.TopicConfigDeadLetterTopic {
				all.Groups[group] = c.Value
			}
		}
	}
	for topic, err := range a.Topics(ctx) {
		if err != nil {
			return err
		}
		d, err := a.DescribeTopic(ctx, topic.Name)
		if err != nil && !errors.Is(err, pulsemq.ErrUnknownTopic) && !errors.Is(err, pulsemq.ErrNotAllowed) {
			return err
		}
		for _, c := range d.Config {
			switch c.Key {
			case proto.TopicConfigDeadLetterTopic:
				all.Topics[topic.Name] = c.Value
			case proto.TopicConfigDeadLetterFormerSources:
				all.Former[topic.Name] = c.Value
			}
		}
	}
	q.routes = all.Routes()
	return nil
}

func (q *accessQuery) allowedBy(p *access.Permissions) bool {
	return p.On(q.wanted.Resource, q.wanted.Name).Has(q.wanted.Right)
}

// canMatchHost reports whether an ACL's host matches an address, or any address if that is zero.
func canMatchHost(host string, address netip.Addr) bool {
	network := access.NetworkOf(host)
	return host == access.Wildcard || network.Contains(address) || network.IsValid() && !address.IsValid()
}

// allowances returns the reasons why an identity has the permission, or nil if it doesn't.
func (q *accessQuery) allowances(id *access.Identity) (list []allowance) {
	if !q.allowedBy(q.decider.Permissions(id).WithDeadLetters(q.routes)) {
		return nil
	}
	for _, e := range q.policy.Sources(id) {
		for _, g := range e.Grants {
			if q.allowedBy(access.NewPermissions(g)) {
				a := allowance{Principal: id.Name, Through: e.Name, Grant: access.GrantText(&g),
					By: g.GrantedBy}
				if g.GrantedMs > 0 {
					a.At = time.UnixMilli(int64(g.GrantedMs)).UTC()
				}
				list = append(list, a)
			}
		}
	}
	for _, acl := range q.policy.ACLsOf(id) {
		if !acl.Deny {
			list = append(list, allowance{Principal: id.Name, Through: acl.Principal, Grant: access.ACLText(&acl),
				ACL: true})
		}
	}
	return list
}

// denies lists the ACLs that deny the permission to an identity, each on a new, indented line.
func (q *accessQuery) denies(id *access.Identity) (text string) {
	for _, acl := range q.policy.ACLsOf(id) {
		if acl.Deny {
			text += "\n  " + access.ACLText(&acl)
		}
	}
	return text
}

// candidates returns the principals that may have the permission, including those that only ACLs name.
func (q *accessQuery) candidates() (names []string) {
	for _, e := range q.policy.Entries() {
		names = append(names, e.Name)
	}
	for _, acl := range q.policy.ACLs() {
		names = append(names, access.PrincipalOf(acl.Principal))
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		e := q.policy.Entry(name)
		return name == access.Default || access.Kind(name) == access.Role || e != nil && e.Disabled
	})
}
