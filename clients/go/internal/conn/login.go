package conn

import (
	"context"
	"errors"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// renewPauseMin prevents a busy loop if a token source returns the same token until it expires.
const renewPauseMin = 250 * time.Millisecond

// credentialBytesMax is what fits in the 16 KiB frame that a broker accepts before authentication.
const credentialBytesMax = 16<<10 - 32

// logIn authenticates if the broker's HELLO requires it, before the connection is shared.
func (c *Conn) logIn(ctx context.Context) error {
	switch {
	case len(c.Hello.Mechanisms) == 0, c.options.IsSocket(c.Address),
		c.options.Login == nil && c.Hello.Principal != "":
		return nil
	case c.options.Login == nil:
		return proto.CodeUnauthenticated.Errorf(
			"the broker requires authentication; provide a user name and password, a token or a client certificate")
	}
	response, err := c.auth(ctx)
	if err != nil {
		return err
	}
	c.Hello.Principal, c.Hello.BrokerVersion = response.Principal, response.BrokerVersion
	if response.LifetimeMs > 0 {
		go c.renew(endOf(response))
	}
	return nil
}

// auth runs one exchange. The broker's text is the same for every rejection, so the error is worded
// after the mechanism that was used.
func (c *Conn) auth(ctx context.Context) (*proto.AuthResponse, error) {
	rejected := "wrong user name or password"
	return c.options.Login(ctx, func(m *proto.AuthRequest) (*proto.AuthResponse, error) {
		if len(m.Data) > credentialBytesMax { // the broker would hang up, which looks retriable
			return nil, proto.CodeUnauthenticated.Errorf(
				"the token or user name is %d bytes long; the limit is %d", len(m.Data),
				credentialBytesMax)
		}
		if m.Mechanism == proto.MechanismBearer {
			if c.options.ProtectToken && c.options.Socket != "" && c.options.TLS == nil { // the user never chose plain TCP
				return nil, proto.CodeHandshakeRequired.Errorf(
					"a client of the admin socket sends its token to other nodes only over TLS; configure TLS, or use a password")
			}
			rejected = "the broker rejected the token; its audit log has the reason"
		}
		response, err := Call[proto.AuthResponse](ctx, c, m)
		if rejection, ok := errors.AsType[*proto.Error](err); ok && rejection.PrincipalDisabled {
			rejected = "the user is disabled"
		}
		if errors.Is(err, proto.CodeUnauthenticated) {
			err = Reword(rejected, err)
		}
		return response, err
	})
}

func endOf(response *proto.AuthResponse) time.Time {
	return time.Now().Add(time.Duration(response.LifetimeMs) * time.Millisecond)
}

// renew reauthenticates before each token expires, while the connection is open. If it does not
// succeed in time, the broker closes the connection.
func (c *Conn) renew(end time.Time) {
	for {
		select {
		case <-c.closed:
			return
		case <-time.After(max(time.Until(end)/5*4, renewPauseMin)):
		}
		ctx, cancel := context.WithTimeout(context.Background(), c.options.RequestTimeout)
		response, err := c.auth(ctx)
		cancel()
		if err != nil {
			c.options.Logger.Warn("could not reauthenticate", "broker", c.Address, "error",
				err)
			continue
		}
		end = endOf(response)
	}
}
