package pulsemq

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// txNamesMax limits the transactions that are writing, and also the idle names.
	txNamesMax = 256

	// txNameIdleMax is how long an unused name is kept. A broker forgets it after an hour.
	txNameIdleMax = 10 * time.Minute

	// txAbortWait limits the attempt to abort. If that fails, the broker aborts the transaction when
	// the connection closes or the timeout expires.
	txAbortWait = 2 * time.Second
)

// txName is a transactional ID. It runs one transaction at a time.
type txName struct {
	ref     proto.TransactionRef
	timeout time.Duration
	conn    *conn.Conn // the name becomes invalid when this connection closes
	used    time.Time
}

// txNames is a client's pool of transactional IDs.
type txNames struct {
	taken  chan struct{} // has an element for each name in use
	mu     sync.Mutex
	unused []*txName // least recently used first
}

// take returns a name with the given timeout. The caller must call give afterward.
func (p *txNames) take(ctx context.Context, c *Client, timeout time.Duration) (*txName, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	select {
	case p.taken <- struct{}{}:
	case <-ctx.Done():
		return nil, fmt.Errorf("waiting for one of %d other transactions to end: %w", txNamesMax,
			ctx.Err())
	case <-c.ended:
		return nil, ErrClosed
	}
	if n := p.reuse(timeout); n != nil {
		return n, nil
	}
	n := &txName{timeout: timeout}
	if err := n.initialize(ctx, c); err != nil {
		p.give(nil)
		return nil, err
	}
	return n, nil
}

// reuse removes a usable name from the pool, or returns nil. It also removes invalid names.
func (p *txNames) reuse(timeout time.Duration) *txName {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, n := range slices.Backward(p.unused) {
		if n.timeout != timeout {
			continue
		}
		p.unused = slices.Delete(p.unused, i, i+1)
		if n.conn.Err() == nil && time.Since(n.used) < txNameIdleMax {
			return n
		}
	}
	return nil
}

// give ends the use of a name. Pass nil if the name must not be used again.
func (p *txNames) give(n *txName) {
	if n != nil {
		n.used = time.Now()
		p.mu.Lock()
		if p.unused = append(p.unused, n); len(p.unused) > txNamesMax {
			p.unused = slices.Delete(p.unused, 0, 1)
		}
		p.mu.Unlock()
	}
	<-p.taken
}

// initialize gets the name's first producer ID.
func (n *txName) initialize(ctx context.Context, c *Client) error {
	n.ref.Name = newMemberID()
	return c.do(ctx, c.patientCall(txCoordinator(&n.ref.Name)), func(live *conn.Conn, _ *cluster.Topic) error {
		response, err := conn.Call[proto.InitTransactionResponse](ctx, live,
			&proto.InitTransactionRequest{Name: n.ref.Name, TimeoutMs: millis(n.timeout)})
		if err != nil {
			n.ref.Name = newMemberID() // a lost connection invalidates the previous one
			return err
		}
		n.conn, n.ref.ProducerID, n.ref.ProducerEpoch = live, response.ProducerID, response.ProducerEpoch
		return nil
	})
}

// commit commits the name's transaction, and retries until the outcome is known or ctx is done.
func (n *txName) commit(ctx context.Context, c *Client) (unknown bool, err error) {
	sent, err := n.end(ctx, c, true)
	aborted := sent == 0 || errors.Is(err, ErrTransactionAborted) ||
		sent == 1 && errors.Is(err, ErrUnknownTransaction)
	return err != nil && !aborted, err
}

// abort aborts the name's transaction, even if ctx is done. Consumers wait for the transaction until
// it ends. A failure changes nothing, because a transaction cannot commit unless its client asks.
func (n *txName) abort(ctx context.Context, c *Client) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), txAbortWait)
	defer cancel()
	_, _ = n.end(ctx, c, false)
}

// end sends END_TRANSACTION with retries, and returns how many attempts may have reached a broker.
func (n *txName) end(ctx context.Context, c *Client, commit bool) (sent int, err error) {
	request := &proto.EndTransactionRequest{Transaction: n.ref, Commit: commit}
	k := c.patientCall(txCoordinator(&n.ref.Name))
	k.within = forever
	err = c.do(ctx, k, func(live *conn.Conn, _ *cluster.Topic) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		sent++
		response, err := conn.Call[proto.EndTransactionResponse](ctx, live, request)
		if err == nil {
			n.ref.ProducerID, n.ref.ProducerEpoch = response.ProducerID, response.ProducerEpoch
			// A retry keeps the old connection, so that the pool drops the name if that one has closed.
			if sent == 1 {
				n.conn = live
			}
		}
		return err
	})
	return sent, err
}
