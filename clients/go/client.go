package pulsemq

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// Client holds a cluster's metadata and the connections that its producers, consumers and Admin
// share. It is safe for concurrent use, and a program normally needs only one.
type Client struct {
	config  clientConfig
	cluster *cluster.Cluster
	waits   waitLog

	confirmed atomic.Pointer[conn.Conn] // served the last confirmed listing; see resolve

	txNames         txNames
	txWarnedIgnored atomic.Bool // a transaction has logged a dropped attribute header
	warnedUsers     atomic.Bool // usersWarning has been reached

	mu    sync.Mutex
	ended chan struct{}     // closed when everything has ended
	users map[user]struct{} // nil once Close has been called
}

// user is a producer, consumer or group member that is closed together with its client. abandon
// returns once it has stopped, even if another goroutine is closing it.
type user interface{ abandon() }

// usersWarning is the number of open producers and consumers that suggests a leak.
const usersWarning = 1000

// Connect connects to a cluster. brokers is a list such as "mq://host:port,host:port". The scheme
// is optional, the default port is 9090, and an IPv6 address is written as [::1]:9090. One broker
// is enough, because the client discovers the others from it. Each connection attempt resolves the
// host name again and tries all of its addresses.
//
// Use mqs:// for TLS. Use unix:PATH for the socket in a broker's data directory, which needs no
// authentication. The client then connects to a cluster's other nodes only for requests that they must
// serve. It uses their advertised addresses, with its TLS settings and credentials. It sends them a token
// only over TLS.
//
// Connect returns as soon as a broker responds. If ctx is done first, it returns an
// [ErrUnreachable] that wraps the cause. If ctx has no deadline, the dial timeout applies. Rejected
// credentials and certificates are not retried. With [ClientLazy], Connect only validates its
// arguments and returns immediately.
func Connect(ctx context.Context, brokers string, options ...ClientOption) (*Client, error) {
	config := clientConfigDefault()
	for _, option := range options {
		option(&config)
	}
	if err := config.validate(); err != nil {
		return nil, fmt.Errorf("pulsemq: %w", err)
	}
	connOptions := &conn.Options{
		ClientName:     config.name,
		ClientVersion:  config.version,
		AllowStale:     config.allowStale,
		DialTimeout:    config.dialTimeout,
		RequestTimeout: config.requestTimeout,
		Patience:       conn.NewPatience(config.keepalive, config.keepaliveFixed),
		Dial:           config.dial,
		Logger:         config.logger,
	}
	seeds, err := config.security.transport(brokers, connOptions)
	if err != nil {
		return nil, fmt.Errorf("pulsemq: %w", err)
	}
	c := &Client{
		config:  config,
		waits:   waitLog{logger: config.warnings, warned: map[waitCause]time.Time{}},
		ended:   make(chan struct{}),
		users:   map[user]struct{}{},
		txNames: txNames{taken: make(chan struct{}, txNamesMax)},
		cluster: cluster.New(seeds, conn.Backoff{Min: config.reconnectMin,
			Max: config.reconnectMax}, config.metadataAge, connOptions, config.hook()),
	}
	if config.lazy {
		return c, nil
	}
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, config.dialTimeout)
		defer cancel()
	}
	if _, err := c.cluster.Any(ctx); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// ClusterID returns the cluster's ID, or "" before the first connection.
func (c *Client) ClusterID() string { return c.cluster.ID() }

// Close closes all connections and any of the client's producers and consumers that are still open.
// Producers get 30 seconds to flush ([ClientFlushTimeout]), and Close returns their errors, as
// [Producer.Close] would. Group consumers commit and leave their groups within about a
// second, or five if the broker is slow.
// Open transactions abort, and those that are committing return [ErrOutcomeUnknown].
//
// Every call returns only when the shutdown is complete, including any [Producer.Close] in
// progress. Do not call Close from a callback.
func (c *Client) Close() error {
	c.mu.Lock()
	users := c.users
	c.users = nil
	c.mu.Unlock()
	if users == nil {
		<-c.ended
		return nil
	}
	// Close group members first: they must notify their brokers, and their handlers may still send.
	var closing sync.WaitGroup
	for u := range users {
		if _, ok := u.(member); ok {
			closing.Go(u.abandon)
		}
	}
	closing.Wait()
	errs := make([]error, 0, len(users))
	for u := range users {
		switch u := u.(type) {
		case member:
		case *Producer:
			errs = append(errs, nil)
			err := &errs[len(errs)-1]
			closing.Go(func() { *err = u.closeWithClient() })
		default:
			closing.Go(u.abandon)
		}
	}
	closing.Wait()
	c.cluster.Close()
	close(c.ended)
	return errors.Join(errs...)
}

// Admin returns the administration API for this client's cluster.
func (c *Client) Admin() *Admin { return &Admin{client: c} }

// member is a user that is removed from its group when its session times out.
type member interface {
	sessionTimeout() time.Duration
	join() (*proto.GroupAssignment, error)
	live(first *proto.GroupAssignment) error
	loseAll()
	interrupted(*membershipError) // passes the error to one poll
}

func (g *GroupConsumer) sessionTimeout() time.Duration { return g.config.session }
func (q *QueueConsumer) sessionTimeout() time.Duration { return q.config.session }

// enter registers a user, which may be abandoned from then on. It returns false if the client is
// closed.
func (c *Client) enter(u user) bool {
	c.mu.Lock()
	if c.users == nil {
		c.mu.Unlock()
		return false
	}
	c.users[u] = struct{}{}
	open := len(c.users)
	c.mu.Unlock()
	if open == usersWarning && !c.warnedUsers.Swap(true) {
		c.config.warn("the client has many open producers and consumers; share one producer, and close those that you no longer use",
			"open", open)
	}
	if m, ok := u.(member); ok {
		// The consumers' connections keep their keepalive, because closing one ends every worker's leases.
		c.cluster.ExpectResponses(cluster.RoleProduce, m.sessionTimeout())
		c.cluster.ExpectResponses(cluster.RoleMember, m.sessionTimeout())
	}
	return true
}

func (c *Client) leave(u user) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.users, u)
}
