package spec

import (
	"cmp"
	"context"
	"fmt"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Reader is the principal that reads a cluster. Listings omit whatever it may not see, so a comparison needs its
// permissions to distinguish a hidden object from a missing one. The zero value may see everything.
type Reader struct {
	Name string
	// Policy has the principals and ACLs that the reader may see.
	Policy *access.Policy
	// SeesPolicy is set if those are all of them, and Secure if the reader may also change them.
	SeesPolicy, Secure bool

	permissions *access.Permissions
}

// Reader asks the broker who the caller is, and for the policy.
func (t Target) Reader(ctx context.Context) (Reader, error) {
	reported, err := within(ctx, t, t.Admin.DescribeAccessForReview)
	if err != nil {
		return Reader{}, err
	}
	r := Reader{Name: reported.Caller, SeesPolicy: reported.Complete, Secure: reported.Complete}
	id := &access.Identity{Name: reported.Caller, Groups: reported.CallerGroups, Subject: reported.CallerSubject}
	if review := reported.Review; review != nil {
		id.Host, r.SeesPolicy = access.HostOf(review.CallerHost), review.AllPrincipals
	}
	r.Policy, err = PolicyOf(reported.Principals, reported.ACLs)
	switch {
	case err != nil, access.Kind(r.Name) == "local:": // no policy applies on the admin socket
	case r.Name == access.Anonymous:
		r.permissions = r.Policy.AnonymousPermissions(id)
	default:
		r.permissions = r.Policy.Permissions(id)
	}
	return r, err
}

// SeesEverything reports whether the reader may see all topics and groups, with their settings.
func (r *Reader) SeesEverything() bool { return r.permissions == nil || r.permissions.SeesEverything() }

// need is a permission that a comparison needs. An empty name stands for all resources of the type.
type need struct {
	resource   proto.Resource
	name       string
	permission proto.Right
	notDenied  bool // it is enough that no ACL denies it
}

func onTopic(name string, permission proto.Right) need {
	return need{resource: proto.ResourceTopic, name: name, permission: permission}
}

func onGroup(name string, permission proto.Right) need {
	return need{resource: proto.ResourceGroup, name: name, permission: permission}
}

func (n need) unlessDenied() need {
	n.notDenied = true
	return n
}

func (r *Reader) has(n need) bool {
	switch {
	case r.permissions == nil:
		return true
	case n.notDenied:
		return !r.permissions.Denies(n.resource, n.name, n.permission)
	}
	return r.permissions.On(n.resource, n.name).Has(n.permission)
}

// lacks describes the first of the needs that the reader doesn't have, or returns "".
func (r *Reader) lacks(needs ...need) string {
	for _, n := range needs {
		if !r.has(n) {
			return fmt.Sprintf("%s lacks the %v permission on %v %s", r.Name, access.GrantFor(n.resource, n.permission),
				n.resource, core.Quote(cmp.Or(n.name, "*")))
		}
	}
	return ""
}
