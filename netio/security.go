package netio

import (
	"strings"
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
	// Delegation is nil unless clients log in by certificate.
	Delegation *secure.Delegation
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
	changes  uint64 // counts the views

	principals map[string]*Principal    // of its connections, by name and groups
	strangers  core.Queue[mail.ConnRef] // the newest connections, which may lack a login
	lobby      core.Queue[mail.ConnRef] // the newest of them that are above the connection limit
}

// follow takes the policy from the view of an event.
func (g *gate) follow(view core.View) {
	if g.Security != nil && view != g.view {
		g.view, g.policy = view, access.Of(view)
		g.changes++
		g.required = g.Logins.Required(g.policy)
	}
}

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
	optional bool // see Conn.OfferLogin
	failures uint8

	// sparedUntil is the reactor time before which an ended login stays open; see AltersAccess.
	sparedUntil int64
	ended       string // why the login has ended; it never resumes
}

const rightTaken = "a read permission was revoked"

// enter counts a connection of an identity, and says how many it has on all reactors.
func (g *gate) enter(id *access.Identity) (p *Principal, connections int) {
	key := id.Name + "\n" + strings.Join(id.Groups, "\n")
	if p = g.principals[key]; p == nil {
		p = &Principal{Name: id.Name, permissions: stranger.permissions, key: key, identity: id,
			used:       make(map[object]access.Rights),
			usedTopics: make(map[core.PartitionID]access.Rights)}
		g.principals[key] = p
	}
	p.connections++
	p.follow(g.policy)
	p.meter, connections = g.meters.enter(p.Name)
	return p, connections
}

// leave undoes enter.
func (g *gate) leave(p *Principal, now int64) {
	if p.identity == nil {
		return
	}
	g.meters.leave(p.Name, now)
	if p.connections--; p.connections == 0 {
		delete(g.principals, p.key)
	}
}
