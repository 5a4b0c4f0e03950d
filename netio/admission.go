package netio

import (
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// This file decides when a connection is admitted and whether it may stay open.

// expectLogin removes all permissions from a new connection if authentication is required.
func (c *Conn) expectLogin() {
	g := &c.reactor.auth
	if !g.required {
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

// enforcePolicy applies the latest policy before the session receives bytes or a shard's response.
func (c *Conn) enforcePolicy() {
	if c.login.policy != c.reactor.auth.policy {
		c.checkAccess()
	}
	if !c.LoggedIn() && c.received > unauthenticatedBytesMax {
		c.endWithError(ErrLoginRequired)
	}
}

// checkAccess checks a connection against the policy, the certificates and the clock. It runs on
// every tick, which limits how long revoked access lasts.
func (c *Conn) checkAccess() {
	r, l := c.reactor, &c.login
	g := &r.auth
	l.policy = g.policy
	if g.Security == nil || !c.Open() || !g.required && l.transport.identity == nil {
		return
	}
	_, guarded := c.session.(AuthSession)
	switch why := c.certificateProblem(); {
	case g.required && !guarded:
		c.End()
	case why != "":
		c.endLogin(why)
	case l.identity != nil:
		c.checkLogin()
	case l.transport.identity != nil && (g.required || l.transport.identity.Via == viaSocket):
		if e := c.setIdentity(l.transport.identity); e != nil {
			c.endWithError(e)
		}
	case !g.required:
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
	if newest := c.reactor.auth.TLS.Current(); newest != p.trust {
		if p.trust = newest; !newest.Trusts(p.chains) {
			return "the certificate is no longer trusted"
		}
	}
	if !c.reactor.Wall().Before(p.identity.Expires) {
		return "the certificate has expired"
	}
	return ""
}

// ownChangeGrace is how long a connection may wait for the response to a change of users.
const ownChangeGrace = time.Second

// BeginAccessChange keeps the connection open briefly if the change that it requests ends its own
// login. Otherwise, users who change their own password might never learn that the change
// succeeded. In that time, the connection's requests are discarded and it gets no records. A login
// that has already ended cannot extend the grace period.
func (c *Conn) BeginAccessChange() {
	r, l := c.reactor, &c.login
	if l.identity != nil && r.auth.policy.InvalidReason(l.identity, r.Wall()) == "" {
		l.graceUntil = r.now + int64(ownChangeGrace)
	}
}

// EndAccessChange ends the grace period of BeginAccessChange.
func (c *Conn) EndAccessChange() { c.login.graceUntil = 0 }

func (c *Conn) checkLogin() {
	l := &c.login
	c.Principal.applyPolicy(l.policy)
	if l.endReason == "" {
		l.endReason = l.policy.InvalidReason(l.identity, c.reactor.Wall())
	}
	if l.endReason != "" {
		if c.reactor.now >= l.graceUntil {
			c.endLogin(l.endReason)
		}
	} else if l.hasRead && l.readRevocations != c.Principal.readRevocations {
		// In every protocol, subscriptions, long polls and leases end with their connection. The
		// client's next connection is authorized again.
		c.endLogin(reasonReadRevoked)
	}
	l.readRevocations = c.Principal.readRevocations
}
