package conn

import (
	"context"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// renewPauseMin keeps a source that hands out the same token to its end from being asked in a loop.
const renewPauseMin = 250 * time.Millisecond

// logIn does what the broker's HELLO asks for, before anybody else has the connection.
func (c *Conn) logIn(ctx context.Context) error {
	switch {
	case len(c.Hello.Mechanisms) == 0, c.options.Login == nil && c.Hello.Principal != "":
		return nil
	case c.options.Login == nil:
		return proto.CodeUnauthenticated.Errorf(
			"the broker requires a login: give the client a user and its secret, a token or a certificate")
	}
	answer, err := c.auth(ctx)
	if err != nil {
		return err
	}
	c.Hello.Principal, c.Hello.BrokerVersion = answer.Principal, answer.BrokerVersion
	if answer.LifetimeMs > 0 {
		go c.renew(endOf(answer))
	}
	return nil
}

func (c *Conn) auth(ctx context.Context) (*proto.AuthResponse, error) {
	return c.options.Login(ctx, func(m *proto.AuthRequest) (*proto.AuthResponse, error) {
		return Call[proto.AuthResponse](ctx, c, m)
	})
}

func endOf(answer *proto.AuthResponse) time.Time {
	return time.Now().Add(time.Duration(answer.LifetimeMs) * time.Millisecond)
}

// renew logs in anew before the token ends, as long as the connection lives. If that does not
// succeed in time the broker closes it.
func (c *Conn) renew(end time.Time) {
	for {
		select {
		case <-c.closed:
			return
		case <-time.After(max(time.Until(end)/5*4, renewPauseMin)):
		}
		ctx, cancel := context.WithTimeout(context.Background(), c.options.RequestTimeout)
		answer, err := c.auth(ctx)
		cancel()
		if err != nil {
			c.options.Logger.Warn("the login could not be renewed", "broker", c.Address, "error",
				err)
			continue
		}
		end = endOf(answer)
	}
}
