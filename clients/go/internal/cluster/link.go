package cluster

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
)

// Role is what a connection is used for.
type Role uint8

const (
	RoleProduce Role = iota // producing, metadata, administration
	RoleConsume
	RoleMember // joining a group, heartbeats and leaving
	roleCount
)

// Link manages the connection to one broker in one role, including attempts to connect.
//
// Invariant: at most one attempt runs at a time, and none dials before the last failure's backoff
// has expired.
//
// Invariant: an open connection is never replaced. A consumer that sees a new connection assumes that
// its subscription ended with the old one, and would ignore the jobs that are still leased there.
type Link struct {
	linkKey
	cluster *Cluster

	mu       sync.Mutex
	current  *conn.Conn
	attempt  *attempt // nil when none runs
	failures int
	notUntil time.Time
	lastErr  error
}

// attempt is one connection attempt, shared by any number of waiting callers.
type attempt struct {
	done chan struct{}
	wake context.CancelFunc // ends its back-off
	outcome

	credential conn.CredentialWait
}

// outcome is the result of a dial.
type outcome struct {
	conn *conn.Conn
	err  error
}

// Current returns the open connection, or nil.
func (l *Link) Current() *conn.Conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.currentLocked()
}

func (l *Link) currentLocked() *conn.Conn {
	if l.current != nil && l.current.Err() != nil {
		l.current = nil
	}
	return l.current
}

// Get returns the connection, making at most one attempt to connect. The attempt outlives ctx.
func (l *Link) Get(ctx context.Context) (*conn.Conn, error) { return l.get(ctx, nil) }

// Probe is Get without the backoff, to check whether the broker is reachable now.
func (l *Link) Probe(ctx context.Context) (*conn.Conn, error) {
	l.hurry()
	return l.Get(ctx)
}

// hurry ends the back-off, also of an attempt that is waiting for it.
func (l *Link) hurry() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.notUntil = time.Time{}
	if l.attempt != nil && l.attempt.wake != nil {
		l.attempt.wake()
	}
}

func (l *Link) get(ctx context.Context, moved <-chan struct{}) (*conn.Conn, error) {
	l.mu.Lock()
	if c := l.currentLocked(); c != nil {
		l.mu.Unlock()
		return c, nil
	}
	a, err := l.attemptLocked()
	lastErr := l.lastErr
	l.mu.Unlock()
	if err != nil {
		return nil, err
	}
	select {
	case <-a.done:
		return a.conn, a.err
	case <-moved:
		return nil, errMoved
	case <-ctx.Done():
		if err := a.credential.Err(); err != nil && lastErr == nil {
			lastErr = &unreachableError{node: l.node, cause: err}
		}
		if lastErr != nil {
			return nil, gaveUp(ctx.Err(), lastErr)
		}
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, ctx.Err())
	}
}

// Want joins the current connection attempt or starts one, without blocking. notify is called with
// the outcome, or with nil if the link is already connected or leaders change.
func (l *Link) Want(notify func(error)) {
	moved := l.cluster.Moved()
	l.mu.Lock()
	if l.currentLocked() != nil {
		l.mu.Unlock()
		go notify(nil)
		return
	}
	a, err := l.attemptLocked()
	l.mu.Unlock()
	if err != nil {
		go notify(err)
		return
	}
	go func() {
		select {
		case <-a.done:
			notify(a.err)
		case <-moved:
			notify(nil)
		}
	}()
}

// attemptLocked joins the attempt that runs or starts one.
func (l *Link) attemptLocked() (*attempt, error) {
	if l.attempt != nil {
		return l.attempt, nil
	}
	a := &attempt{done: make(chan struct{})}
	if !l.cluster.goroutine(func(ctx context.Context) { l.try(ctx, a) }) {
		return nil, conn.ErrClosed
	}
	l.attempt = a
	return a, nil
}

// try waits for the backoff, dials, and notifies the waiters.
func (l *Link) try(ctx context.Context, a *attempt) {
	l.mu.Lock()
	wait := time.Until(l.notUntil)
	resting, wake := context.WithCancel(ctx)
	defer wake()
	a.wake = wake
	l.mu.Unlock()
	var c *conn.Conn
	_ = sleep(resting, wait)
	err := ctx.Err()
	if err == nil {
		c, err = l.dial(a.credential.Track(ctx))
	}
	if err != nil && ctx.Err() != nil {
		err = conn.ErrClosed
	}
	if err != nil {
		err = l.unreachable(err)
	}
	l.cluster.noteAttempt(err)
	l.mu.Lock()
	if err != nil {
		l.failures++
		l.notUntil = time.Now().Add(l.cluster.backoff.After(l.failures))
		a.err, l.lastErr = err, err
	} else {
		l.failures, l.lastErr = 0, nil
		// Also back off from a broker that accepts connections and immediately closes them.
		l.notUntil = time.Now().Add(l.cluster.backoff.After(1))
		if l.currentLocked() == nil { // otherwise a seed's connection was adopted meanwhile
			l.current = c
		}
		a.conn = l.current
	}
	l.attempt = nil
	l.mu.Unlock()
	if err == nil && a.conn != c {
		c.Close()
	}
	close(a.done)
}

// dial connects to the broker's advertised address. That may be wrong in a container or with port
// mapping, so it falls back to the address at which the broker responded before.
func (l *Link) dial(ctx context.Context) (*conn.Conn, error) {
	if l.node == 0 {
		return l.dialAt(ctx, l.seed)
	}
	advertised, responded, err := l.cluster.addresses(l.node)
	if err != nil {
		return nil, err
	}
	if responded == advertised || l.cluster.options.IsSocket(responded) {
		return l.dialAt(ctx, responded)
	}
	if responded == "" {
		if balancer := l.cluster.balancer(); balancer != "" {
			return l.dialEither(ctx, advertised, balancer)
		}
		return l.dialAt(ctx, advertised)
	}
	if l.cluster.options.CheckToken(advertised) != nil { // that error would make an outage look permanent
		return l.dialAt(ctx, responded)
	}
	c, err := l.dialEither(ctx, advertised, responded)
	if err == nil && c.Address == responded {
		l.cluster.options.Logger.Warn("a node is unreachable at its advertised address; check its network.advertised-host and network.advertised-port",
			"node", l.node, "advertised", advertised, "answers", responded)
	}
	return c, err
}

// dialEither tries the second address when the first has failed or taken a while.
func (l *Link) dialEither(ctx context.Context, first, second string) (*conn.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	early := make(chan outcome, 1)
	go func() {
		c, err := l.dialAt(ctx, first)
		early <- outcome{c, err}
	}()
	var failed error
	select {
	case o := <-early:
		if o.err == nil {
			return o.conn, nil
		}
		failed = o.err
	case <-time.After(anyStagger):
	}
	c, err := l.dialAt(ctx, second)
	if failed == nil {
		if err == nil {
			cancel()
		}
		o := <-early
		switch {
		case o.err != nil:
			failed = o.err
		case err != nil:
			return o.conn, nil
		default:
			o.conn.Close()
		}
	}
	if err != nil {
		if conn.IsRejected(err) {
			return nil, conn.Reword(err.Error(), failed, err)
		}
		return nil, fmt.Errorf("%w; %w", failed, err)
	}
	return c, nil
}

func (l *Link) dialAt(ctx context.Context, address string) (*conn.Conn, error) {
	log := l.cluster.options.Logger
	c, err := l.dialThrough(ctx, address)
	if err != nil {
		log.Debug("could not connect", "broker", address, "error", err)
		if ctx.Err() == nil { // otherwise the dial was canceled
			l.cluster.report(Event{Kind: ConnectionFailed, Address: address, Node: l.node, Err: err})
		}
		return nil, err
	}
	log.Debug("connected", "broker", address, "node", c.Hello.NodeID)
	l.cluster.reportConnection(c)
	return c, nil
}

// adopt takes a connection that was made to a seed and turned out to be this broker.
func (l *Link) adopt(c *conn.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.currentLocked() == nil {
		l.current, l.failures, l.lastErr = c, 0, nil
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return ctx.Err()
	}
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
