package pulsemq

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
)

// Client is a connection to a cluster: what it knows of the brokers, topics and leaders, and the
// connections that its producers, consumers and Admin share. It is safe for use by many goroutines;
// a program needs one.
type Client struct {
	config   clientConfig
	cluster  *cluster.Cluster
	patience *conn.Patience // of all connections

	mu     sync.Mutex
	closed bool
	ended  chan struct{} // closed when everything has ended
	users  map[user]struct{}
}

// user is a producer, a consumer or a member of a group, which ends with its client. abandon
// returns when it has ended, also when somebody else closes it.
type user interface{ abandon() }

// Connect finds the cluster. brokers is mq://host:port,host:port or the list alone; an IPv6 address
// is written [::1]:9090; without a port it is 9090. Any broker of the cluster will do, the others
// are learned from it. Names are resolved again for each attempt, and every address of a name is
// tried. mqs:// speaks TLS. unix:PATH is the socket in a broker's data folder, which reaches that
// broker alone and needs no login.
//
// Connect returns once a broker has answered, or when ctx ends, or the dial timeout for a ctx
// without a deadline: the error is ErrUnreachable with what failed. With ClientLazy it returns at
// once, and only its arguments can fail. A refused login or certificate is not tried again.
func Connect(ctx context.Context, brokers string, options ...ClientOption) (*Client, error) {
	config := clientConfigDefault()
	for _, option := range options {
		option(&config)
	}
	if err := config.validate(); err != nil {
		return nil, fmt.Errorf("pulsemq: %w", err)
	}
	patience := conn.NewPatience(config.keepalive, config.keepaliveFixed)
	connOptions := &conn.Options{
		ClientName:     config.name,
		ClientVersion:  config.version,
		DialTimeout:    config.dialTimeout,
		RequestTimeout: config.requestTimeout,
		Patience:       patience,
		Dial:           config.dial,
		Logger:         config.logger,
	}
	seeds, err := config.security.transport(brokers, connOptions)
	if err != nil {
		return nil, fmt.Errorf("pulsemq: %w", err)
	}
	c := &Client{
		config:   config,
		patience: patience,
		ended:    make(chan struct{}),
		users:    map[user]struct{}{},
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

// ClusterID names the cluster; it is empty before the first connection.
func (c *Client) ClusterID() string { return c.cluster.ID() }

// Close ends every connection, and what is still open of this client's producers, consumers and
// members of groups: messages without a result get ErrClosed as theirs, and members commit and
// leave within about a second. Close the producers first to have their messages sent; a Close of
// theirs that is under way is waited for. Every Close returns when all has ended. It must not be
// called from a callback.
func (c *Client) Close() error {
	c.mu.Lock()
	first := !c.closed
	c.closed = true
	users := c.users
	c.users = nil
	c.mu.Unlock()
	if !first {
		<-c.ended
		return nil
	}
	// Members of groups come first: they have to tell their brokers, and their handlers may still
	// send.
	var members sync.WaitGroup
	for u := range users {
		if _, ok := u.(member); ok {
			members.Go(u.abandon)
		}
	}
	members.Wait()
	for u := range users {
		if _, ok := u.(member); !ok {
			u.abandon()
		}
	}
	c.cluster.Close()
	close(c.ended)
	return nil
}

// Admin is for creating, changing and looking at topics.
func (c *Client) Admin() *Admin { return &Admin{client: c} }

// member is a user that is removed from its group when its broker hears nothing of it for a time.
type member interface{ sessionTimeout() time.Duration }

func (g *GroupConsumer) sessionTimeout() time.Duration { return g.config.session }
func (q *QueueConsumer) sessionTimeout() time.Duration { return q.config.session }

// enter notes a user, which can be abandoned from then on; false when the client is closed.
func (c *Client) enter(u user) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	c.users[u] = struct{}{}
	if m, ok := u.(member); ok {
		c.patience.Expect(m.sessionTimeout())
	}
	return true
}

func (c *Client) leave(u user) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.users, u)
}
