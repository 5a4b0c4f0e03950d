package netio

import (
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// authorization is what a principal may do under one policy. ACLs can name a host or a certificate, so a
// principal can have several. Connections to which the same ACLs apply share one.
type authorization struct {
	version     uint64 // see authState.version
	permissions *access.Permissions
	creation    *mail.Quota // nil without a quota on topics, partitions or groups
	// usedTopics holds the permissions that have been checked. Its key is the first partition, for speed.
	usedTopics map[core.PartitionID]access.PermissionSet

	// These cache the last result of keepsReading.
	compared *access.Permissions
	kept     bool
}

func (a *authorization) keepsReading(before *access.Permissions) bool {
	if a.compared != before {
		a.compared, a.kept = before, a.permissions.KeepsReading(before)
	}
	return a.kept
}

// usePolicy takes the policy from a new view.
func (g *authState) usePolicy(view core.View) {
	policy := access.Of(view)
	var routes []access.DeadLetterRoute
	if policy != nil && policy.HasDenies() {
		routes = access.DeadLetterRoutes(view)
	}
	if policy != g.policy || !slices.Equal(routes, g.deadLetters) {
		g.policy, g.deadLetters, g.anonymous = policy, routes, nil
		g.version++
	}
}

// authorizationOf returns the authorization for one of the principal's identities.
func (p *Principal) authorizationOf(g *authState, id *access.Identity) *authorization {
	key := g.policy.ACLKey(id)
	if a := p.authorizations[key]; a != nil {
		return a
	}
	a := &authorization{version: g.version, permissions: access.Everything,
		usedTopics: make(map[core.PartitionID]access.PermissionSet)}
	if id.Via != viaSocket {
		a.permissions = g.policy.Permissions(id).WithDeadLetters(g.deadLetters)
	}
	a.creation = creationQuota(p.Name, g.policy.QuotaOf(id, a.permissions), a.permissions)
	p.authorizations[key] = a
	return a
}

// authorize gives an authenticated connection its current permissions. It returns false if the
// connection must end, because it may be using a read permission that it no longer has.
func (c *Conn) authorize(before *access.Permissions) bool {
	g, l := &c.reactor.auth, &c.login
	c.Principal.applyPolicy(g)
	l.authorization = c.Principal.authorizationOf(g, c.identityWithHost())
	return c.keepsReading(before)
}

// authorizeAnonymous is like authorize, for a connection that need not authenticate. The connection has an
// authorization only while a deny applies to it.
func (c *Conn) authorizeAnonymous() bool {
	g, l, before := &c.reactor.auth, &c.login, c.Permissions()
	if l.authorization = nil; !g.hasDenies() {
		return true
	}
	id := c.identityWithHost()
	key := g.policy.ACLKey(id)
	if key == "" {
		return true
	}
	if g.anonymous == nil {
		g.anonymous = make(map[string]*authorization)
	}
	if g.anonymous[key] == nil {
		g.anonymous[key] = &authorization{version: g.version, usedTopics: make(map[core.PartitionID]access.PermissionSet),
			permissions: g.policy.AnonymousPermissions(id).WithDeadLetters(g.deadLetters)}
	}
	l.authorization = g.anonymous[key]
	return c.keepsReading(before)
}

func (g *authState) hasDenies() bool { return g.policy != nil && g.policy.HasDenies() }

// Unrestricted reports whether the connection is anonymous and no deny applies to it.
func (c *Conn) Unrestricted() bool { return c.Principal == Anonymous && c.login.authorization == nil }

// SignIn returns the value of access.Alteration.SignIn for the connection's changes.
func (c *Conn) SignIn() access.SignIn {
	switch security := c.reactor.auth.Security; {
	case c.Identity().Via == viaSocket:
		return 0
	case security == nil:
		return access.Passwords
	default:
		return access.Passwords | security.SignIn
	}
}

func (c *Conn) identityWithHost() *access.Identity {
	l := &c.login
	id := *c.Identity()
	if id.Host = access.HostOf(c.Remote()); l.proxy {
		id.Host, id.Proxy = access.HostOf(strings.TrimPrefix(c.Client.Name, core.APIClientPrefix)), id.Host
	}
	return &id
}

// Creator returns the identity to store with a cron schedule, or "" if ACLs don't apply to the schedule.
// An anonymous client is stored only if the cluster has a deny, so that other clusters don't pay for it.
func (c *Conn) Creator() string {
	g, id := &c.reactor.auth, c.login.identity
	if id == nil && !g.hasDenies() || c.Identity().Via == viaSocket {
		return ""
	}
	return g.policy.Creator(c.identityWithHost())
}

// DetectProxy is called once a native client has sent its name. If the client is the HTTP API, the ACLs
// for its caller's address apply too.
func (c *Conn) DetectProxy() {
	l := &c.login
	l.proxy = c.Client.Name == core.APIClient || strings.HasPrefix(c.Client.Name, core.APIClientPrefix)
	switch {
	case !l.proxy:
	case l.identity != nil: // by a certificate
		c.authorize(c.Permissions())
	case c.Principal == Anonymous:
		c.authorizeAnonymous()
	}
}
