package netio

import (
	"bytes"
	"cmp"
	"errors"
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/login"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// LoginBytesMax limits the frame size before a connection has authenticated.
	LoginBytesMax = login.DataBytesMax
	// loginFailuresMax is the number of failed logins that closes a connection.
	loginFailuresMax = 3
	// loginStepsMax limits the authentication steps in progress across all connections.
	loginStepsMax = 1024
	// postRetryInterval is the retry interval when a reactor's task queue is full.
	postRetryInterval = 10 * time.Millisecond
)

var (
	// ErrLoginRequired is the response to a request sent before authentication.
	ErrLoginRequired = proto.CodeUnauthenticated.Errorf(
		"authentication required: configure the client with a user name and password, a token or a certificate")
	// errLoginFailed has the code and text of every failed login.
	errLoginFailed = proto.CodeUnauthenticated.Errorf(
		"wrong user name or password, or invalid token or certificate; the broker's audit log has the reason")
	// errLoginUnavailable is retriable, so that a client with valid credentials keeps running.
	errLoginUnavailable = proto.CodeOverloaded.Errorf(
		"the broker cannot verify credentials right now, so try again; its audit log has the reason")
	// errLoginStale is retriable too: the user or password may be newer than this node's metadata.
	errLoginStale = proto.CodeOverloaded.Errorf("%v", login.ErrStale)
)

// LoginStep is the response to one authentication message.
type LoginStep struct {
	Reply    []byte
	Done     bool          // the connection is logged in
	Lifetime time.Duration // of a token; 0 if the credentials have no known expiry
	Err      *proto.Error
}

// LoggedIn reports whether the connection has authenticated or does not need to.
func (c *Conn) LoggedIn() bool { return c.Principal != unauthenticated }

// authenticator returns the authenticator of the connection's listener. The reactor must have a
// Security.
func (c *Conn) authenticator() *login.Authenticator {
	return cmp.Or(c.login.authenticator, c.reactor.auth.Logins)
}

// loginRequired reports whether the connection's listener requires authentication.
func (c *Conn) loginRequired() bool {
	g := &c.reactor.auth
	return g.Security != nil && c.authenticator().Required(g.policy)
}

// loginEnabled reports whether authentication is required or optional on the connection's listener.
func (c *Conn) loginEnabled() bool {
	g := &c.reactor.auth
	return g.Security != nil && c.authenticator().Enabled(g.policy)
}

// Mechanisms returns the SASL mechanisms, or nil if authentication is off.
func (c *Conn) Mechanisms() []string {
	if c.loginEnabled() {
		return c.authenticator().Mechanisms()
	}
	return nil
}

// OfferLogin is like Mechanisms, but for a protocol whose clients always authenticate if they are
// configured with credentials. It also returns the mechanisms when users exist but authentication
// is off. In that case, the Login method checks the client's credentials, but the
// connection stays anonymous.
func (c *Conn) OfferLogin() []string {
	if g := &c.reactor.auth; !c.loginEnabled() && g.policy != nil && g.policy.HadUser() {
		c.login.offered = true
		return c.authenticator().Mechanisms()
	}
	return c.Mechanisms()
}

// Login handles one SASL message. An empty mechanism continues the current exchange. done is called
// on the reactor's thread, during this call or later, unless the connection ends first.
func (c *Conn) Login(mechanism string, data []byte, done func(LoginStep)) {
	r, l := c.reactor, &c.login
	security, policy := r.auth.Security, r.auth.policy
	switch {
	case !c.loginEnabled() && !l.offered:
		done(LoginStep{Err: proto.CodeInvalidRequest.Errorf("authentication is not enabled on this broker")})
		return
	case l.stepping:
		done(LoginStep{Err: proto.CodeInvalidRequest.Errorf("the previous authentication step is still in progress")})
		return
	case security.steps.Add(1) > loginStepsMax:
		security.steps.Add(-1)
		done(LoginStep{Err: ErrOverloaded})
		return
	case mechanism != "" || l.exchange == nil:
		l.exchange = c.authenticator().Begin(mechanism)
	}
	l.stepping = true
	exchange, data := l.exchange, bytes.Clone(data)
	go func() {
		began := time.Now()
		reply, id, err := exchange.Step(policy, data)
		security.steps.Add(-1)
		if err != nil {
			time.Sleep(login.FailureDelay - time.Since(began))
		}
		finish := func() { c.finishStep(reply, id, err, done) }
		for !r.Post(finish) && time.Since(began) < security.Timeout {
			time.Sleep(postRetryInterval)
		}
	}()
}

func (c *Conn) finishStep(reply []byte, id *access.Identity, err error, done func(LoginStep)) {
	l := &c.login
	l.stepping = false
	if id != nil && l.identity != l.transport.identity && id.Name != c.Identity().Name {
		err = errors.New("the connection is already authenticated as someone else")
	}
	step := LoginStep{Reply: reply}
	c.checkAccess()
	switch {
	case errors.Is(err, login.ErrUnavailable): // does not count toward loginFailuresMax
		step = LoginStep{Err: errLoginUnavailable}
		c.audit(&access.Identity{}, core.AuditEvent{Event: core.AuditLogin,
			Outcome: core.AuditDenied, Detail: err.Error()})
	case err != nil: // audited even if the client did not wait for the response
		step = LoginStep{Err: c.reactor.loginFailed(err)}
		c.reactor.rejected.record(l.exchange.Claimed, c.Remote(), c.Client.Name, c.reactor.uptime)
		c.recordLoginFailure(&access.Identity{Name: l.exchange.Claimed}, err.Error())
	case id != nil && !c.loginEnabled():
		step.Done = true
	case id != nil && c.Open() && l.endReason == "":
		step.Err = c.setIdentity(id)
		step.Done = step.Err == nil
		if !id.Expires.IsZero() {
			step.Lifetime = id.Expires.Sub(c.reactor.Wall())
		}
	}
	if step.Done || step.Err != nil {
		l.exchange = nil
	}
	if c.Open() {
		done(step)
	}
	if l.failures >= loginFailuresMax {
		c.endWithError(c.reactor.loginFailed(nil))
	}
}

// loginFailed returns the error for credentials that were rejected. It is the same for unknown users
// and wrong passwords.
func (r *Reactor) loginFailed(cause error) *proto.Error {
	if r.Stale() || r.OthersKnowBetter() {
		return errLoginStale
	}
	failed := *errLoginFailed
	failed.CredentialsInvalid = errors.Is(cause, login.ErrInvalid)
	failed.PrincipalDisabled = errors.Is(cause, login.ErrDisabled)
	return &failed
}

func (c *Conn) recordLoginFailure(claimed *access.Identity, why string) {
	c.login.failures++
	c.reactor.Stats.LoginsFailed++
	c.audit(claimed, core.AuditEvent{Event: core.AuditLogin, Outcome: core.AuditDenied,
		Detail: why})
}

// setIdentity switches the connection to the given identity.
func (c *Conn) setIdentity(id *access.Identity) *proto.Error {
	g, l := &c.reactor.auth, &c.login
	if why := g.policy.InvalidReason(id, c.reactor.Wall()); why != "" {
		c.recordLoginFailure(id, why)
		return errLoginFailed
	}
	before, had := c.Principal, c.Permissions()
	p, connections := g.acquire(id)
	if limit := int(p.quota.Connections); limit > 0 && connections > limit && p.Name != before.Name {
		g.release(p, c.reactor.now)
		c.recordLoginFailure(id, "the principal has reached its connection quota")
		return tooManyConnections(limit, "the quota of "+id.Name)
	}
	if e := c.promoteOverflow(p); e != nil {
		g.release(p, c.reactor.now)
		c.recordLoginFailure(id, "the broker has reached network.max-connections")
		return e
	}
	g.release(before, c.reactor.now)
	c.Principal, l.identity = p, id
	c.reactor.Stats.Logins++
	c.Audit(core.AuditLogin, core.AuditOK, "", "")
	if !c.authorize(had) { // a token with fewer groups
		c.endLogin(reasonReadRevoked)
	}
	return nil
}

func (c *Conn) endLogin(why string) {
	c.Audit(core.AuditLogin, core.AuditEnded, "", why)
	c.endWithError(proto.CodeLoginEnded.Errorf("%s; reconnect to continue", why))
}

func (c *Conn) endWithError(why *proto.Error) {
	if s, ok := c.session.(AuthSession); ok && c.Open() {
		s.EndLogin(why)
	}
	c.End()
}
