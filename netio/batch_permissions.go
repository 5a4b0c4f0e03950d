package netio

import (
	"slices"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// WithoutRecordingDenials runs the permission checks of a dry run. They are not counted or audited, because a
// reviewer is expected to lack the permissions for the changes that it previews.
func (c *Conn) WithoutRecordingDenials(checks func()) {
	c.login.previewing = true
	checks()
	c.login.previewing = false
}

// PermissionsAfter returns the connection's permissions once another policy is in effect, and the topics and groups
// have more dead-letter topics. The current routes still count, because a dead-letter topic keeps its former sources.
func (c *Conn) PermissionsAfter(policy *access.Policy, added access.DeadLetterTopics) *access.Permissions {
	id := c.identityWithHost()
	var permissions *access.Permissions
	switch {
	case id.Via == viaSocket, policy == nil:
		return c.Permissions()
	case c.Principal == Anonymous:
		permissions = policy.AnonymousPermissions(id)
	case policy.InvalidReason(id, c.reactor.Wall()) != "":
		return new(access.Permissions)
	default:
		permissions = policy.Permissions(id)
	}
	if !permissions.Denies(proto.ResourceTopic, "", proto.RightConsume) {
		return permissions
	}
	routes := slices.Concat(access.DeadLetterRoutes(c.reactor.view), added.Routes())
	slices.SortFunc(routes, access.CompareRoutes)
	return permissions.WithDeadLetters(routes)
}
