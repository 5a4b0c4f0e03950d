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
	// unauthenticatedMax limits a reactor's unauthenticated connections. The oldest is closed first, so
	// clients that never authenticate cannot lock others out.
	unauthenticatedMax = 2048
	unauthenticatedMin = 16
	// unauthenticatedBytesMax limits the input before authentication, and therefore also the output.
	unauthenticatedBytesMax = (loginFailuresMax + 1) * login.DataBytesMax
)

// unauthenticatedLimit returns how many connections may be in the TLS handshake, and how many more may be
// waiting to authenticate. Together, they must not exhaust network.max-connections.
func unauthenticatedLimit(c *core.Config) int {
	return max(unauthenticatedMin, c.Network.MaxConnections/4)
}

// Security is the authentication state shared by all reactors. Without it, a reactor allows
// everything.
type Security struct {
	// Logins is for the local socket, and for listeners that have no authenticator of their own.
	Logins *login.Authenticator
	Audit  core.Auditor
	// Timeout limits the time from accepting a connection until it has authenticated.
	Timeout time.Duration
	// SignIn has the methods besides passwords that at least one listener accepts.
	SignIn access.SignIn

	steps   atomic.Int32 // authentication steps in progress
	meters  meters
	revoked revokedReads
}

// ListenerSecurity is the TLS and authentication of one listener.
type ListenerSecurity struct {
	TLS *secure.Store // nil without TLS
	// Delegation is nil unless the admin API connects on behalf of clients with certificates.
	Delegation *secure.Delegation
	// TLSLogins and PlaintextLogins authenticate the connections with and without TLS. They differ
	// only in the mechanisms that they offer.
	TLSLogins, PlaintextLogins *login.Authenticator
}

// AuthSession is a Session that serves nothing before authentication and authorizes every request.
// Connections with other sessions are closed while authentication is required.
type AuthSession interface {
	// EndLogin sends the client the reason for the disconnect, if its protocol allows that. The
	// connection is closed after the call.
	EndLogin(why *proto.Error)
}

// authState is a reactor's authentication state.
type authState struct {
	*Security
	view    core.View // the source of policy
	policy  *access.Policy
	changes uint64 // number of view changes

	deadLetters []access.DeadLetterRoute // nil if the policy has no denies
	version     uint64                   // starts at 1, and rises when policy or deadLetters changes

	readsBytes int // the memory of all connections' reads

	// anonymous holds the authorizations of anonymous connections to which a deny applies, by Policy.ACLKey.
	anonymous map[string]*authorization

	principals      map[string]*Principal    // connected principals, by name and groups
	unauthenticated core.Queue[mail.ConnRef] // recent connections, oldest first
	overflow        core.Queue[mail.ConnRef] // the newest of them that are above the connection limit
}

// update updates the policy from the current event's view.
func (g *authState) update(view core.View) {
	if g.Security != nil && view != g.view {
		g.view = view
		g.usePolicy(view)
		g.changes++
	}
}

// transportAuth holds the credentials that a connection presented before its first frame.
type transportAuth struct {
	identity *access.Identity // from a certificate or the local socket; may be nil
	chains   secure.Chains
	store    *secure.Store // the listener's certificates; nil without TLS
	trust    *secure.Set   // the set that last verified chains
	took     time.Duration // time already used of Security.Timeout
}

// loginState is a connection's authentication state.
type loginState struct {
	authenticator *login.Authenticator // nil selects Security.Logins
	transport     transportAuth
	identity      *access.Identity // nil until authenticated
	authorization *authorization   // nil until authenticated, unless a deny applies
	version       uint64           // authState.version at the last checkAccess
	proxy         bool             // see Conn.DetectProxy
	previewing    bool             // see Conn.WithoutRecordingDenials
	reads         reads
	lostRead      string // see Conn.LostRead

	exchange *login.Exchange
	stepping bool
	offered  bool // see Conn.OfferLogin
	failures uint8

	// While changingAccess is set, a connection with revoked credentials stays open until graceUntil,
	// which is a Reactor.Now time. See BeginAccessChange.
	changingAccess bool
	graceUntil     int64
	endReason      string // why the credentials are no longer valid; never cleared
}

const reasonReadRevoked = "a read permission was revoked"

// acquire counts a connection for an identity, and returns its principal and its number of
// connections on all reactors.
func (g *authState) acquire(id *access.Identity) (p *Principal, connections int) {
	key := id.Name + "\n" + strings.Join(id.Groups, "\n")
	if p = g.principals[key]; p == nil {
		p = &Principal{Name: id.Name, permissions: unauthenticated.permissions, key: key, identity: id,
			hash: proto.CRC([]byte(id.Name)) | 1,
			used: make(map[object]access.PermissionSet)}
		g.principals[key] = p
	}
	p.connections++
	p.applyPolicy(g)
	p.meter, connections = g.meters.acquire(p.Name)
	return p, connections
}

// release undoes acquire.
func (g *authState) release(p *Principal, now int64) {
	if p.identity == nil {
		return
	}
	g.meters.release(p.Name, now)
	if p.connections--; p.connections == 0 {
		delete(g.principals, p.key)
	}
}
