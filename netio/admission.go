package netio

import (
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// This file decides when a connection is admitted and whether it may stay open.

// expectLogin removes all permissions from a new connection if authentication is required.
func (c *Conn) expectLogin() {
	g := &c.reactor.gate
	if !g.required {
		return
	}
	c.Principal = stranger
	most := c.reactor.settings.StrangersMax
	if g.strangers.Push(c.ref); g.strangers.Len() > most {
		if oldest := c.reactor.conn(g.strangers.Pop()); oldest != nil && !oldest.LoggedIn() {
			oldest.dismiss(tooManyConnections(most,
				"too many connections are waiting to authenticate"))
			oldest.ended -= lingerTime // the next tick closes it
		}
	}
}

// admit applies the latest policy before the session receives bytes or a shard's response.
func (c *Conn) admit() {
	if c.login.policy != c.reactor.gate.policy {
		c.review()
	}
	if !c.LoggedIn() && c.received > strangerBytesMax {
		c.dismiss(ErrLoginRequired)
	}
}

// review checks a connection against the policy, the certificates and the clock. It runs on every
// tick, which limits how long revoked access lasts.
func (c *Conn) review() {
	r, l := c.reactor, &c.login
	g := &r.gate
	l.policy = g.policy
	if g.Security == nil || !c.Open() || !g.required && l.proof.identity == nil {
		return
	}
	_, guarded := c.session.(Guarded)
	switch why := c.certificateEnded(); {
	case g.required && !guarded:
		c.End()
	case why != "":
		c.endLogin(why)
	case l.identity != nil:
		c.reviewLogin()
	case l.proof.identity != nil && (g.required || l.proof.identity.Via == viaSocket):
		if e := c.become(l.proof.identity); e != nil {
			c.dismiss(e)
		}
	case !g.required:
	case c.Principal == Anonymous:
		c.endLogin("authentication is now required")
	case time.Duration(r.now-c.opened)+l.proof.took >= g.Timeout:
		c.dismiss(proto.CodeConnectionIdle.Errorf("the client did not authenticate within %v",
			g.Timeout))
	}
}

// certificateEnded returns why the client's certificate is no longer valid, or "".
func (c *Conn) certificateEnded() string {
	p := &c.login.proof
	if p.chains == nil {
		return ""
	}
	if newest := c.reactor.gate.TLS.Current(); newest != p.trust {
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

// AltersAccess keeps the connection open briefly if the change that it requests ends its own login.
// Otherwise, users who change their own password might never learn that the change succeeded. In
// that time, the connection's requests are discarded and it gets no records. A login that has
// already ended cannot extend the grace period.
func (c *Conn) AltersAccess() {
	r, l := c.reactor, &c.login
	if l.identity != nil && r.gate.policy.Ended(l.identity, r.Wall()) == "" {
		l.sparedUntil = r.now + int64(ownChangeGrace)
	}
}

// AlteredAccess ends the grace period of AltersAccess.
func (c *Conn) AlteredAccess() { c.login.sparedUntil = 0 }

func (c *Conn) reviewLogin() {
	l := &c.login
	c.Principal.follow(l.policy)
	if l.ended == "" {
		l.ended = l.policy.Ended(l.identity, c.reactor.Wall())
	}
	if l.ended != "" {
		if c.reactor.now >= l.sparedUntil {
			c.endLogin(l.ended)
		}
	} else if l.reads && l.narrowed != c.Principal.narrowed {
		// In every protocol, subscriptions, long polls and leases end with their connection. The
		// client's next connection is authorized again.
		c.endLogin(rightTaken)
	}
	l.narrowed = c.Principal.narrowed
}
