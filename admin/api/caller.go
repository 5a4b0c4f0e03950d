package api

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/crc32"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	callersMax = 256

	// callerIdleTime is how long a client that nothing uses stays connected.
	callerIdleTime = time.Minute
)

// Login holds a caller's credentials.
type Login struct {
	User   string `json:"user,omitempty" maxLength:"255"`
	Secret string `json:"secret,omitempty" maxLength:"1024" doc:"The user's password."`
	Token  string `json:"token,omitempty" maxLength:"16384" doc:"A token, as an alternative to user and secret."`

	// Chain has the certificates that TLS has proved, in DER, the caller's first. No body sets it.
	Chain string `json:"-"`
}

// digest names a login without being one, and can be compared in any time.
type digest [sha256.Size]byte

func (l Login) digest() digest { return sha256.Sum256(fmt.Appendf(nil, "%q", l)) }

// explain replaces the client's error for rejected credentials with a message for the user.
// Options.Connect returns a bare protocol error if it refuses before trying the credentials, for
// example because authentication is off. That error has the real reason, so it is kept.
func (l Login) explain(err error) error {
	if _, bare := err.(*proto.Error); bare || !errors.Is(err, pulsemq.ErrUnauthenticated) {
		return err
	}
	p := problemOf(err)
	switch {
	case l.User != "":
		p.Detail = "Wrong user name or password"
	case l.Token != "":
		p.Detail = "The token is invalid or has expired"
	}
	return p
}

// caller is the client of one login, shared by its requests.
type caller struct {
	*pulsemq.Client
	producer func() (*pulsemq.Producer, error)
	queues   queues
	login    digest

	pool  *callers
	users int // requests, streams, replays, members of groups; guarded by pool.mu
	idle  *time.Timer
}

type callers struct {
	connect func(context.Context, Login) (*pulsemq.Client, error)

	// turns limits each address to one sign-in attempt at a time. The broker delays failed
	// attempts, but it sees all of them as coming from the API.
	turns [32]sync.Mutex

	mu      sync.Mutex
	byLogin map[digest]*caller
	closed  bool
}

// admit returns the caller of a request, which has to be released.
func (a *API) admit(ctx context.Context, r *http.Request, needs core.AnonymousAccess) (*caller,
	error) {
	login, err := a.loginOf(r)
	switch {
	case err != nil:
		return nil, err
	case login != Login{} || a.options.Anonymous >= needs:
		return a.callers.acquire(ctx, login)
	case a.options.Anonymous == core.AnonymousNone:
		return nil, problemf(http.StatusUnauthorized,
			"authentication required: provide a user name and password, or a token")
	}
	return nil, problemf(http.StatusForbidden,
		"anonymous users cannot read messages or make changes on this port: "+
			"sign in, use pulsectl console, or set admin.anonymous=all")
}

func (a *API) loginOf(r *http.Request) (Login, error) {
	header := r.Header.Get("Authorization")
	if header == "" {
		if login := a.sessions.find(r); login != (Login{}) || a.options.Certificate == nil {
			return login, nil
		}
		return a.options.Certificate(r)
	}
	if user, secret, ok := r.BasicAuth(); ok && user != "" {
		return Login{User: user, Secret: secret}, nil
	}
	if scheme, token, _ := strings.Cut(header, " "); strings.EqualFold(scheme, "Bearer") &&
		token != "" {
		return Login{Token: token}, nil
	}
	return Login{}, problemf(http.StatusUnauthorized,
		"the Authorization header must be Basic with a user name, or Bearer with a token")
}

func (p *callers) acquire(ctx context.Context, login Login) (*caller, error) {
	if c, err := p.enter(login.digest(), nil); c != nil || err != nil {
		return c, err
	}
	host, _, _ := net.SplitHostPort(exchangeOf(ctx).r.RemoteAddr)
	turn := &p.turns[crc32.ChecksumIEEE([]byte(host))%uint32(len(p.turns))]
	turn.Lock()
	defer turn.Unlock()
	if c, err := p.enter(login.digest(), nil); c != nil || err != nil {
		return c, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	// A caller that hangs up does not shorten the delay of a failed login.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTime/3)
	defer cancel()
	client, err := p.connect(ctx, login)
	if err != nil {
		return nil, login.explain(err)
	}
	c, err := p.enter(login.digest(), client)
	if c == nil || c.Client != client { // another request was faster
		client.Close()
	}
	return c, err
}

// enter counts a user of a login's caller. When there is none it is made of the client, if any.
func (p *callers) enter(login digest, client *pulsemq.Client) (*caller, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.byLogin[login]
	switch {
	case p.closed:
		return nil, pulsemq.ErrShuttingDown
	case c != nil:
		c.users++
		return c, nil
	case len(p.byLogin) >= callersMax:
		return nil, pulsemq.ErrOverloaded.Errorf(
			"too many users are using the API (the limit is %d): try again", callersMax)
	case client == nil:
		return nil, nil
	case p.byLogin == nil:
		p.byLogin = map[digest]*caller{}
	}
	c = &caller{Client: client, login: login, pool: p, users: 1}
	c.producer = sync.OnceValues(func() (*pulsemq.Producer, error) {
		return client.NewProducer(pulsemq.ProducerBufferBytes(4*bodyBytesMax),
			pulsemq.ProducerDeliveryTimeout(requestTime/3))
	})
	c.idle = time.AfterFunc(callerIdleTime, c.expire)
	p.byLogin[login] = c
	return c, nil
}

// retain keeps the caller beyond its request, until release.
func (c *caller) retain() {
	c.pool.mu.Lock()
	defer c.pool.mu.Unlock()
	c.users++
}

func (c *caller) release() {
	c.pool.mu.Lock()
	defer c.pool.mu.Unlock()
	if c.users--; c.users == 0 {
		c.idle.Reset(callerIdleTime)
	}
}

func (c *caller) expire() {
	c.pool.mu.Lock()
	unused := c.users == 0 && c.pool.byLogin[c.login] == c
	if unused {
		delete(c.pool.byLogin, c.login)
	}
	c.pool.mu.Unlock()
	if unused {
		c.Close()
	}
}

func (p *callers) close() {
	p.mu.Lock()
	open := p.byLogin
	p.byLogin, p.closed = nil, true
	p.mu.Unlock()
	var closing sync.WaitGroup
	for _, c := range open {
		closing.Go(func() { c.Close() })
	}
	closing.Wait()
}
