package api

import (
	"context"
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

const (
	callersMax = 256

	// callerIdleTime is how long a client that nothing uses stays connected.
	callerIdleTime = time.Minute
)

// Login is how a caller proves who it is to the broker.
type Login struct {
	User   string `json:"user,omitempty" maxLength:"255"`
	Secret string `json:"secret,omitempty" maxLength:"1024"`
	Token  string `json:"token,omitempty" maxLength:"16384" doc:"In place of user and secret."`

	// Chain has the certificates that TLS has proved, in DER, the caller's first. No body sets it.
	Chain string `json:"-"`
}

// digest names a login without being one, and can be compared in any time.
type digest [sha256.Size]byte

func (l Login) digest() digest { return sha256.Sum256(fmt.Appendf(nil, "%q", l)) }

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

	// turns let each address try one login at a time. The broker delays those that fail, but sees
	// all of them come from here.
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
		return nil, problemf(http.StatusUnauthorized, "log in with a user and secret, or a token")
	}
	return nil, problemf(http.StatusForbidden,
		"without a login this port shows figures only, no messages, and changes nothing: "+
			"log in, use pulsectl console, or set admin.anonymous=all")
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
	return Login{}, problemf(http.StatusUnauthorized, "Authorization is Basic or Bearer")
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
		return nil, err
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
		return nil, pulsemq.ErrOverloaded.Errorf("%d logins use the API; try again", callersMax)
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
