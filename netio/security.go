package netio

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/login"
	"github.com/pulsemq/pulsemq/netio/secure"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// strangersMax bounds a reactor's connections without a login. The oldest gives way, so that
	// those who never log in cannot keep others out.
	strangersMax = 2048
	strangersMin = 16
	// strangerBytesMax bounds what a connection sends before its login, and so what it is answered.
	strangerBytesMax = (loginFailuresMax + 1) * login.DataBytesMax
)

// strangerShare is how many connections may shake hands, and how many more may wait for a login:
// together they must not use up network.max-connections.
func strangerShare(c *core.Config) int { return max(strangersMin, c.Network.MaxConnections/4) }

// Security is what all reactors share to know who a connection is. A reactor without one lets
// everybody do everything.
type Security struct {
	Logins *login.Authenticator
	TLS    *secure.Store // nil: the listeners are plain
	Audit  core.Auditor
	// Timeout is the time from accept to login.
	Timeout time.Duration

	steps  atomic.Int32 // of logins, under way
	meters meters
}

// Guarded is a Session that serves nothing before a login and checks the rights of each request.
// The connections of other sessions are closed while logins are required.
type Guarded interface {
	// EndLogin tells the client, if its protocol can, why the connection is closed after the call.
	EndLogin(why *proto.Error)
}

// gate is what a reactor keeps about logins.
type gate struct {
	*Security
	view     core.View // that the next two are from
	policy   *access.Policy
	required bool

	principals map[string]*Principal    // of its connections, by name and groups
	strangers  core.Queue[mail.ConnRef] // the newest connections, which may lack a login
}

// follow takes the policy from the view of an event.
func (g *gate) follow(view core.View) {
	if g.Security != nil && view != g.view {
		g.view, g.policy = view, access.Of(view)
		g.required = g.Logins.Required(g.policy)
	}
}

// Policy is the users and grants at the current event.
func (r *Reactor) Policy() *access.Policy { return r.gate.policy }

// Wall is the time of day, by which credentials end.
func (r *Reactor) Wall() time.Time { return time.Unix(0, r.clock.Now()) }

// proof is what a connection has shown before its first frame.
type proof struct {
	identity *access.Identity // by a certificate, or as the owner of the data folder; may be nil
	chains   secure.Chains
	trust    *secure.Set   // that the chains were last held against
	took     time.Duration // of Security.Timeout
}

// standing is how far a connection is logged in.
type standing struct {
	proof    proof
	identity *access.Identity // nil without a login
	policy   *access.Policy   // of the last review
	narrowed uint32           // Principal.narrowed at the last review
	reads    bool             // it has used consume or join

	exchange *login.Exchange
	stepping bool
	failures uint8
}

// expectLogin takes all rights from a new connection where logins are required.
func (c *Conn) expectLogin() {
	g := &c.reactor.gate
	if !g.required {
		return
	}
	c.Principal = stranger
	most := c.reactor.settings.StrangersMax
	if g.strangers.Push(c.ref); g.strangers.Len() > most {
		if oldest := c.reactor.conn(g.strangers.Pop()); oldest != nil && !oldest.LoggedIn() {
			oldest.dismiss(tooManyConnections(most, "so many wait for their login"))
			oldest.ended -= lingerTime // the next tick frees its place
		}
	}
}

// admit is called before the session sees bytes or an answer, so that they meet the newest policy.
func (c *Conn) admit() {
	if c.login.policy != c.reactor.gate.policy {
		c.review()
	}
	if !c.LoggedIn() && c.received > strangerBytesMax {
		c.dismiss(ErrLoginRequired)
	}
}

// review holds a connection against the policy, the certificates and the time. It is called at each
// tick, which bounds how long access lingers.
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
		c.endLogin("logins are required from now on")
	case time.Duration(r.now-c.opened)+l.proof.took >= g.Timeout:
		c.dismiss(proto.CodeConnectionIdle.Errorf("no login within %v", g.Timeout))
	}
}

// certificateEnded says why the client's certificate holds no longer, or "".
func (c *Conn) certificateEnded() string {
	p := &c.login.proof
	if p.chains == nil {
		return ""
	}
	if newest := c.reactor.gate.TLS.Current(); newest != p.trust {
		if p.trust = newest; !newest.Trusts(p.chains) {
			return "the certificate is trusted no more"
		}
	}
	if !c.reactor.Wall().Before(p.identity.Expires) {
		return "the certificate has expired"
	}
	return ""
}

func (c *Conn) reviewLogin() {
	l := &c.login
	c.Principal.follow(l.policy)
	if why := l.policy.Ended(l.identity, c.reactor.Wall()); why != "" {
		c.endLogin(why)
	} else if l.reads && l.narrowed != c.Principal.narrowed {
		// Subscriptions, long polls and leases of every protocol end with their connection, and the
		// client's next one is judged anew.
		c.endLogin(rightTaken)
	}
	l.narrowed = c.Principal.narrowed
}

const rightTaken = "a right to read was taken away"

func (c *Conn) endLogin(why string) {
	c.Audit(core.AuditLogin, core.AuditEnded, "", why)
	c.dismiss(proto.CodeLoginEnded.Errorf("%s; connect anew", why))
}

func (c *Conn) dismiss(why *proto.Error) {
	if s, ok := c.session.(Guarded); ok && c.Open() {
		s.EndLogin(why)
	}
	c.End()
}

// Audit writes a line about the connection, unless it is anonymous because no login is required.
func (c *Conn) Audit(event, outcome, object, detail string) {
	if c.Principal != Anonymous {
		c.audit(c.Identity(), core.AuditEvent{Event: event, Outcome: outcome, Object: object,
			Detail: detail})
	}
}

func (c *Conn) audit(who *access.Identity, e core.AuditEvent) {
	e.Principal, e.Via, e.Remote = who.Name, who.Via, c.Remote()
	e.Conn = fmt.Sprintf("%d.%d.%d", c.reactor.index, c.ref.Slot, c.ref.Serial)
	c.reactor.gate.Audit.Record(e)
}
