package conn

import (
	"context"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// message is a response type's pointer.
type message[R any] interface {
	*R
	proto.Message
}

// Call sends a request and waits for its response or until ctx is done. In the latter case, the
// broker may still execute the request.
func Call[R any, P message[R]](ctx context.Context, c *Conn, request proto.Message) (*R, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	response, done := new(R), make(chan error, 1)
	r := &Request{Message: request, Keep: true}
	if m, ok := request.(*proto.MetadataRequest); ok {
		r.watch = m.WatchEpoch != 0
	}
	if deadline, ok := ctx.Deadline(); ok {
		// The caller's deadline may exceed the connection's request timeout.
		r.Wait = max(time.Until(deadline)-c.options.RequestTimeout, 0)
	}
	r.Done = func(payload []byte, err error) bool {
		if err == nil {
			err = P(response).Decode(payload)
		}
		done <- err
		return false
	}
	if err := c.Start(r); err != nil {
		return nil, err
	}
	select {
	case err := <-done:
		return response, err
	case <-ctx.Done():
		if c.Abandon(r) {
			return nil, fmt.Errorf("pulsemq: %v was not sent to %s: %w", request.Command(),
				c.Address, ctx.Err())
		}
		return nil, fmt.Errorf("pulsemq: %s has not responded to the %v request, which may still take effect: %w",
			c.Address, request.Command(), ctx.Err())
	}
}
