package mirror

import (
	"context"
	"errors"
	"time"

	"github.com/pulsemq/pulsemq/admin/spec"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

const copyUsersAdvice = "Run pulsectl mirror run with --users, or restore a backup with --users-only --match-users."

// checkStandbyUsers compares the users, passwords, roles, permissions and quotas of two PulseMQ clusters.
func (c *check) checkStandbyUsers(ctx context.Context) {
	var source *access.Policy
	version, err := c.readVersion(ctx, sourceVersion{})
	if err == nil {
		source, err = c.readUsers(ctx, version.broker, true)
	}
	sourceOpen := errors.Is(err, errOpenSource)
	if !sourceOpen && c.standbyFailed(err, "user", "", "read the source's users", "secure on the source") {
		return
	}
	here, err := within(ctx, c.Mirror, c.admin.DescribeAccess)
	if c.standbyFailed(err, "user", "", "read the destination's users", "secure on the destination") {
		return
	}
	anonymous := here.Caller == access.Anonymous
	if c.comparePolicies(nil, here, sourceOpen, anonymous || here.Complete && c.needsNoLogin(here)); sourceOpen || anonymous {
		return
	}
	comparison, err := c.usersComparison(ctx, source)
	if !c.standbyFailed(err, "user", "", "read the destination's users", "secure on the destination") {
		c.compareUsers(comparison)
		c.checkInheritedDenies(ctx, version.broker, source)
	}
}

func (c *check) compareUsers(comparison spec.AccessCopy) {
	plan, err := comparison.Plan(time.Now())
	if err != nil {
		c.add(Critical, "user", "", "The source's users can't be copied: "+errorText(err), "Fix that, and check again.")
		return
	}
	for _, name := range plan.Kept {
		c.add(Warning, "user", name, "The principal is the destination's own, and differs from the source's.",
			"Change its password and permissions in each cluster separately.")
	}
	for _, name := range plan.Held {
		c.add(Critical, "user", name, "The administrator or its role differs, and the mirror won't change it.",
			"If it is the destination's own, name it with --keep-user. Otherwise, delete it here, so that it is copied again.")
	}
	for _, assignment := range plan.Withheld {
		c.add(Critical, "user", assignment, "The mirror won't assign the role, because it belongs to the destination and differs from the source's.",
			"Make the role the same in both clusters, or use another name in one.")
	}
	missing := map[string]bool{}
	for _, change := range plan.Changes {
		if missing[change.Principal] { // its details would only repeat that
			continue
		}
		missing[change.Principal] = change.Op == proto.AccessOpCreate
		// A revocation adds the equivalent ACLs again, which are no difference.
		if change.Op != proto.AccessOpAddACL || !comparison.To.HasACL(*change.ACL) {
			kind, name, text := userDifference(&change)
			c.add(Critical, kind, name, text, copyUsersAdvice)
		}
	}
}

// userDifference describes the difference that a change would remove. It reveals no part of a password's verifier.
func userDifference(c *proto.AccessChange) (kind, name, text string) {
	switch c.Op {
	case proto.AccessOpCreate:
		return "user", c.Principal, "The destination lacks the principal."
	case proto.AccessOpDelete:
		return "user", c.Principal, "Only the destination has the principal."
	case proto.AccessOpDisable:
		return "user", c.Principal, "The principal is disabled at the source, but not here."
	case proto.AccessOpEnable:
		return "user", c.Principal, "The principal is disabled here, but not at the source."
	case proto.AccessOpSetSecret, proto.AccessOpSetVerifier:
		return "user", c.Principal, "The password differs, or was set separately in each cluster."
	case proto.AccessOpDropOldSecret:
		return "user", c.Principal, "The previous password still works here."
	case proto.AccessOpGrant:
		return "user", c.Principal + ": " + access.GrantText(c.Grant), "The destination lacks the grant."
	case proto.AccessOpRevoke:
		return "user", c.Principal + ": " + access.GrantText(c.Grant), "Only the destination has the grant."
	case proto.AccessOpAssign:
		return "user", c.Principal + ": " + c.Role, "The principal lacks the role here."
	case proto.AccessOpUnassign:
		return "user", c.Principal + ": " + c.Role, "The principal has the role only here."
	case proto.AccessOpAddACL:
		return "acl", access.ACLText(c.ACL), "The destination lacks the ACL."
	case proto.AccessOpRemoveACL:
		return "acl", access.ACLText(c.ACL), "Only the destination has the ACL."
	}
	return "quota", c.Principal, "The quota differs."
}

// checkInheritedDenies finds the mirrors that lack a deny that they inherit at the source.
// That changes the exit code only with Options.Users.
func (c *check) checkInheritedDenies(ctx context.Context, broker int32, policy *access.Policy) {
	const advice = "Add a deny for this topic at the source, or also mirror the topics and groups whose dead.letter.topic it is."
	var exposed map[string]string
	routes, err := c.readDeniedRoutes(ctx, broker, policy)
	if err == nil {
		exposed, err = c.findExposures(ctx, routes, false)
	}
	c.standbyFailed(err, "topic", "", "compare the denies that dead-letter topics inherit", "see on all topics and groups")
	severity := Warning
	if c.options.Users {
		severity = Critical
	}
	for topic, reader := range exposed {
		if c.mirrors[topic] {
			c.add(severity, "topic", topic, reader+" can read the dead letters here, but inherits a deny at the source.", advice)
		}
	}
}
