package netio

import (
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// This file decides when a connection is admitted and whether it may stay open.

// expectLogin marks a new connection as unauthenticated if authentication is required. If too many
// connections are waiting to authenticate, it closes the oldest.
func (c *Conn) expectLogin() {
	g := &c.reactor.auth
	if !c.loginRequired() {
		return
	}
	c.Principal = unauthenticated
	limit := c.reactor.settings.UnauthenticatedMax
	if g.unauthenticated.Push(c.ref); g.unauthenticated.Len() > limit {
		if oldest := c.reactor.conn(g.unauthenticated.Pop()); oldest != nil && !oldest.LoggedIn() {
			oldest.endWithError(tooManyConnections(limit,
				"too many connections are waiting to authenticate"))
			oldest.endedAt -= lingerTime // the next tick closes it
		}
	}
}

// enforcePolicy applies the latest access policy before the session receives input or records. It
// also closes a connection that sends too much without authenticating.
func (c *Conn) enforcePolicy() {
	if c.login.version != c.reactor.auth.version {
		c.checkAccess()
	}
	if !c.LoggedIn() && c.received > unauthenticatedBytesMax {
		c.endWithError(ErrLoginRequired)
	}
}

// HasCurrentPolicy reports whether the reactor's view has been applied to the connection's permissions. That may not be
// the case when a shard responds without records, because enforcePolicy doesn't run then.
func (c *Conn) HasCurrentPolicy() bool {
	g := &c.reactor.auth
	return c.login.version == g.version && (g.Security == nil || g.policy == access.Of(c.reactor.view))
}

// HasStalePolicy reports whether the connection's permissions may have been revoked, because this node has stopped
// applying changes while the others continue. The policy doesn't apply to the admin socket.
func (c *Conn) HasStalePolicy() bool {
	return c.reactor.LeftBehindBy() != 0 && (c.loginEnabled() || c.reactor.auth.hasDenies()) && c.Identity().Via != viaSocket
}

// checkAccess closes a connection whose credentials have been revoked or have expired, or that did
// not authenticate in time. It runs on every tick, which limits how long revoked access lasts.
func (c *Conn) checkAccess() {
	r, l := c.reactor, &c.login
	g := &r.auth
	if l.version != g.version && c.Principal == Anonymous && c.Open() && !c.authorizeAnonymous() {
		c.endLogin(reasonReadRevoked)
	}
	l.version = g.version
	required, enabled := c.loginRequired(), c.loginEnabled()
	if g.Security == nil || !c.Open() || !enabled && l.transport.identity == nil {
		return
	}
	_, guarded := c.session.(AuthSession)
	switch why := c.certificateProblem(); {
	case required && !guarded:
		c.End()
	case why != "":
		c.endLogin(why)
	case l.identity != nil:
		c.checkLogin()
	case l.transport.identity != nil && (enabled || l.transport.identity.Via == viaSocket):
		if e := c.setIdentity(l.transport.identity); e != nil {
			c.endWithError(e)
		}
	case !required:
	case c.Principal == Anonymous:
		c.endLogin("authentication is now required")
	case time.Duration(r.now-c.openedAt)+l.transport.took >= g.Timeout:
		c.endWithError(proto.CodeConnectionIdle.Errorf("the client did not authenticate within %v",
			g.Timeout))
	}
}

// certificateProblem returns why the client's certificate is no longer valid, or "".
func (c *Conn) certificateProblem() string {
	p := &c.login.transport
	if p.chains == nil {
		return ""
	}
	if newest := p.store.Current(); newest != p.trust {
		if p.trust = newest; !newest.Trusts(p.chains) {
			return "the certificate is no longer trusted"
		}
	}
	if !c.reactor.Wall().Before(p.identity.Expires) {
		return "the certificate has expired"
	}
	return ""
}

// ownChangeGrace is how long a connection that revoked its own credentials stays open to receive
// the response. It starts when the change takes effect, because a slow disk or an election can
// delay the change for longer than that.
const ownChangeGrace = time.Second

// BeginAccessChange is called when the client requests a change to users or grants. If the change
// revokes the client's own credentials, the connection stays open for ownChangeGrace. Otherwise,
// users who change their own password might never learn that the change succeeded. During that
// time, the connection's requests are discarded and it gets no records. A connection whose
// credentials are already invalid cannot extend the grace period.
func (c *Conn) BeginAccessChange() {
	r, l := c.reactor, &c.login
	if l.identity != nil && r.auth.policy.InvalidReason(l.identity, r.Wall()) == "" {
		l.changingAccess = true
	}
}

// EndAccessChange ends the grace period of BeginAccessChange.
func (c *Conn) EndAccessChange() { c.login.changingAccess = false }

func (c *Conn) checkLogin() {
	g, l := &c.reactor.auth, &c.login
	keepsReading := l.authorization.version == g.version || c.authorize(l.authorization.permissions)
	if l.endReason == "" {
		l.endReason = g.policy.InvalidReason(l.identity, c.reactor.Wall())
		l.graceUntil = c.reactor.now + int64(ownChangeGrace)
	}
	if l.endReason != "" {
		if !l.changingAccess || c.reactor.now >= l.graceUntil {
			c.endLogin(l.endReason)
		}
	} else if !keepsReading {
		// The client has lost a topic or group that it reads, so close its connection. In every protocol,
		// that ends its subscriptions, long polls and leases. Its permissions are checked again
		// when it reconnects.
		c.endLogin(reasonReadRevoked)
	}
}
