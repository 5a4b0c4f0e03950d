package api

import (
	"context"
	"errors"
	"hash/crc32"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core/memory"
)

const (
	// callersMax limits the API's clients, and principalCallersMax those of one principal. At
	// either limit, the client that has been idle longest is closed.
	callersMax          = 256
	principalCallersMax = 32
	// addressesMax is how many of a principal's addresses get a client of their own, and
	// allAddressesMax is the limit for all principals together. Requests from further addresses
	// share one client for each identity, so that a few fleets of workers can't fill the pool.
	addressesMax    = 8
	allAddressesMax = callersMax / 2
	// verifiedMax limits the logins that a caller remembers. One that it forgets is verified again.
	verifiedMax = 1024

	// callerIdleTime is how long an unused client stays connected.
	callerIdleTime = time.Minute
	// renewalTime is how long a client needs to switch to a new token.
	renewalTime = time.Second
)

// identity is the result of authenticating a login with the broker. Logins with equal identities
// have the same permissions and can share a client.
type identity struct {
	principal string // "" for an anonymous caller
	proof     digest // of a token's groups, or of any other login's credentials
}

// caller is the client that serves one identity's requests from one address.
type caller struct {
	*pulsemq.Client
	identity
	address  string                  // "" if several addresses share the client
	token    *atomic.Pointer[string] // nil unless the client authenticates with a token
	producer func() (*pulsemq.Producer, error)
	queues   queues
	reserved bool // it may use the administrators' reserve above callersMax

	pool *callers
	idle *time.Timer

	// These fields are guarded by pool.mu.
	verified map[digest]bool // the logins that the broker has accepted as this identity
	users    int             // requests, streams, replays and queue consumers
	lastUsed time.Time
}

// callers is the pool of the API's clients.
type callers struct {
	connect func(context.Context, Login) (*pulsemq.Client, error)
	policy  func() *access.Policy // may be nil
	// leaseMemory is apart from the memory for bodies, because a worker must be able to settle its jobs.
	leaseMemory *memory.Shared

	// turns limits each address to one sign-in attempt at a time. The broker delays failed
	// attempts, but it sees all of them as coming from the API.
	turns [32]sync.Mutex
	// signIns counts the requests that wait for a turn, by address.
	signIns limit

	mu      sync.Mutex
	open    []*caller
	memory  memory.Budget
	clients memory.Reservation // for the open callers
	closed  bool
}

// acquire returns the caller for a login, which must be released. The broker verifies each new
// combination of credentials and address on a new connection.
func (p *callers) acquire(ctx context.Context, login Login) (*caller, error) {
	host, _, _ := net.SplitHostPort(exchangeOf(ctx).r.RemoteAddr)
	if login != (Login{}) || !p.mayShare("", host) {
		login.Address = host
	}
	if c := p.find(login); c != nil {
		return c, nil
	}
	if err := p.signIns.enter(host); err != nil {
		return nil, err
	}
	defer p.signIns.leave(host)
	turn := &p.turns[crc32.ChecksumIEEE([]byte(host))%uint32(len(p.turns))]
	turn.Lock()
	defer turn.Unlock()
	if c := p.find(login); c != nil {
		return c, nil
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	// Disconnecting must not shorten the delay after a failed login.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTime/3)
	defer cancel()
	c, err := p.signIn(ctx, login, login.Address)
	if c == nil && err == nil {
		c, err = p.signIn(ctx, login, "")
	}
	return c, login.explain(err)
}

// find acquires the caller that has already verified a login, or returns nil.
func (p *callers) find(login Login) *caller {
	if login.expired() {
		return nil
	}
	key := login.digest()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.open {
		if c.verified[key] && (c.address != "" || p.mayShare(c.principal, login.Address)) {
			c.users++
			return c
		}
	}
	return nil
}

// signIn connects with a login on behalf of an address, and acquires a caller for it. It returns
// nil and no error if the address must use a shared client, and there is none yet.
func (p *callers) signIn(ctx context.Context, login Login, address string) (*caller, error) {
	fresh, err := p.newCaller(ctx, login, address)
	if err != nil {
		return nil, err
	}
	c, evicted, err := p.adopt(fresh, login)
	if errors.Is(err, pulsemq.ErrOverloaded) && fresh.administers(ctx) {
		fresh.reserved = true
		c, evicted, err = p.adopt(fresh, login)
	}
	if c != fresh {
		fresh.Close()
	}
	if evicted != nil {
		evicted.Close()
	}
	return c, err
}

func (p *callers) newCaller(ctx context.Context, login Login, address string) (_ *caller,
	err error) {
	c := &caller{address: address, pool: p, verified: map[digest]bool{}}
	if login.Address = address; login.Token != "" {
		c.token = new(atomic.Pointer[string])
		c.token.Store(&login.Token)
		login.newest = c.token
	}
	if c.Client, err = p.connect(ctx, login); err != nil {
		return nil, err
	}
	if c.identity, err = identify(ctx, c.Client, login); err != nil {
		c.Close()
		return nil, err
	}
	c.producer = sync.OnceValues(func() (*pulsemq.Producer, error) {
		return c.NewProducer(pulsemq.ProducerBufferBytes(4*bodyBytesMax),
			pulsemq.ProducerDeliveryTimeout(requestTime/3), pulsemq.ProducerQueueFullBlock(false))
	})
	return c, nil
}

// identify returns the identity of a client that has connected with a login.
func identify(ctx context.Context, client *pulsemq.Client, login Login) (identity, error) {
	switch {
	case login.Chain != "":
		return identity{login.User, digestOf(login.Chain)}, nil
	case login.User != "":
		return identity{access.User + login.User, digestOf(login.Secret)}, nil
	case login.Token == "":
		return identity{}, nil
	}
	described, err := client.Admin().DescribeCaller(ctx)
	if err != nil {
		return identity{}, err
	}
	return identity{described.Caller, digestOf(described.CallerGroups...)}, nil
}

// adopt acquires an open caller that can serve in place of fresh, or else adds fresh to the pool.
// It also returns the caller that it evicted to make room, which must be closed.
func (p *callers) adopt(fresh *caller, login Login) (c, evicted *caller, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, nil, pulsemq.ErrShuttingDown
	}
	networks, mayShare := p.networks(fresh.principal), p.mayShare(fresh.principal, login.Address)
	if fresh.address == "" && !mayShare {
		return nil, nil, pulsemq.ErrOverloaded.Errorf("the ACLs changed while you were signing in: try again")
	}
	var shared *caller
	addresses, allAddresses := 0, 0
	for _, other := range p.open {
		if other.address != "" {
			allAddresses++
			if other.principal == fresh.principal {
				addresses++
			}
		}
		switch {
		case other.identity != fresh.identity || !other.renew(login.Token):
		case other.address == fresh.address:
			c = other
		case other.address == "":
			shared = other
		}
	}
	switch {
	case c != nil:
	case fresh.address != "" && mayShare && (addresses >= addressesMax || allAddresses >= allAddressesMax):
		if c = shared; c == nil {
			return nil, nil, nil
		}
	default:
		if evicted, err = p.makeRoom(fresh.principal); err != nil && !p.reserveTakes(fresh) {
			return nil, nil, err
		}
		if evicted != nil { // the new caller takes over its memory
			p.memory.Charge(&p.clients, memory.Principal{}, callerBytes)
		}
		c, p.open = fresh, append(p.open, fresh)
		c.idle = time.AfterFunc(callerIdleTime, c.expire)
		if c.address == "" && p.policy != nil {
			c.watchHosts(networks)
		}
	}
	if len(c.verified) >= verifiedMax {
		clear(c.verified)
	}
	c.verified[login.digest()] = true
	c.users++
	return c, evicted, nil
}

// reserveTakes reports whether a caller may join a full pool, and reserves its memory if so. It requires p.mu.
func (p *callers) reserveTakes(c *caller) bool {
	return c.reserved && len(p.open) < callersMax+reserveOf(callersMax) &&
		len(p.filter(c.principal)) < principalCallersMax &&
		p.memory.Reserve(&p.clients, memory.Principal{Admin: true}, callerBytes)
}

// renew gives the client a verified token of its identity, if that expires later than its own. It
// returns false if the client's token has run out, because the client may be disconnected then.
func (c *caller) renew(token string) bool {
	if c.token == nil {
		return true
	}
	expiry := expiryOf(*c.token.Load())
	if time.Now().Before(expiry) && expiryOf(token).After(expiry) {
		c.token.Store(&token)
	}
	return time.Until(expiry) > renewalTime
}

// makeRoom removes and returns an idle caller if a new one for the principal would exceed a limit.
// Otherwise it reserves memory for the new one.
func (p *callers) makeRoom(principal string) (*caller, error) {
	candidates := p.filter(principal)
	full := pulsemq.ErrOverloaded.Errorf(
		"%s has too many API connections in use (the limit per user is %d): try again", principal,
		principalCallersMax)
	if len(candidates) < principalCallersMax {
		if len(p.open) < callersMax && p.memory.Reserve(&p.clients, memory.Principal{}, callerBytes) {
			return nil, nil
		}
		candidates = p.open
		full = pulsemq.ErrOverloaded.Errorf(
			"too many users are using the API (the limit is %d): try again", min(callersMax, len(p.open)))
	}
	var oldest *caller
	for _, c := range candidates {
		if c.users == 0 && (oldest == nil || c.lastUsed.Before(oldest.lastUsed)) {
			oldest = c
		}
	}
	if oldest == nil {
		return nil, full
	}
	p.remove(oldest)
	return oldest, nil
}

// filter returns a principal's callers. It requires p.mu.
func (p *callers) filter(principal string) []*caller {
	return slices.DeleteFunc(slices.Clone(p.open),
		func(c *caller) bool { return c.principal != principal })
}

// remove takes a caller out of the pool and reports whether it was there. It requires p.mu.
func (p *callers) remove(c *caller) bool {
	i := slices.Index(p.open, c)
	if i >= 0 {
		c.idle.Stop()
		p.open = slices.Delete(p.open, i, i+1)
		p.memory.Shrink(&p.clients, callerBytes)
	}
	return i >= 0
}

// confirm asks the broker whether the caller's credentials are still valid. A request needs this
// only if it doesn't go through the caller's own client.
func (c *caller) confirm(ctx context.Context) error {
	_, err := c.Admin().Brokers(ctx)
	return err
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
		c.lastUsed = time.Now()
		c.idle.Reset(callerIdleTime)
	}
}

func (c *caller) expire() {
	c.pool.mu.Lock()
	unused := c.users == 0 && c.pool.remove(c)
	c.pool.mu.Unlock()
	if unused {
		c.Close()
	}
}

func (p *callers) close() {
	p.mu.Lock()
	open := p.open
	p.open, p.closed = nil, true
	p.mu.Unlock()
	var closing sync.WaitGroup
	for _, c := range open {
		closing.Go(func() { c.Close() })
	}
	closing.Wait()
}
