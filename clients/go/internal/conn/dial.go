package conn

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/proto/sasl"
)

// helloBytesMax limits the HELLO response, which arrives before the broker's limits are known.
const helloBytesMax = 1 << 20

// Options are the same for all connections of a client, except for Patience.
type Options struct {
	ClientName     string
	ClientVersion  string
	AllowStale     bool
	DialTimeout    time.Duration
	RequestTimeout time.Duration
	Patience       *Patience
	Dial           func(ctx context.Context, network, address string) (net.Conn, error)
	Logger         *slog.Logger

	Socket  string                      // the seed if it is unix:PATH; it uses neither TLS nor Login
	TLS     func() (*tls.Config, error) // called per connection; nil for plaintext
	Login   sasl.Login                  // nil without credentials
	Lockout *Lockout                    // nil unless Login's credentials are fixed

	ProtectToken bool // Login sends a bearer token, and the application has not allowed that without TLS
}

// Dial connects to an address and performs the handshake. It resolves the host each time and tries
// each IPv6 and IPv4 address until one responds, ctx is done or the dial timeout expires.
func Dial(ctx context.Context, address string, o *Options) (*Conn, error) {
	if err := o.CheckToken(address); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, o.DialTimeout)
	defer cancel()
	nc, err := o.connect(ctx, address)
	if err != nil {
		return nil, failedAt(address, err)
	}
	stop := context.AfterFunc(ctx, func() { nc.SetDeadline(time.Unix(1, 0)) })
	hello, err := handshake(nc, o)
	if !stop() && err == nil {
		err = ctx.Err() // the deadline is set or will be: the connection cannot be used
	}
	if err != nil {
		nc.Close()
		if ctx.Err() != nil && !errors.Is(err, ctx.Err()) {
			err = ctx.Err()
		}
		return nil, failedAt(address, err)
	}
	c := newConn(nc, address, hello, o)
	if err := o.Lockout.note(c.logIn(ctx)); err != nil {
		c.Close()
		if errors.Is(err, proto.CodeUnauthenticated) {
			return nil, err // The address doesn't matter: every node has the same users.
		}
		return nil, fmt.Errorf("%w (authenticating with %s)", err, address)
	}
	return c, nil
}

// handshake sends HELLO and reads its response.
func handshake(nc net.Conn, o *Options) (*proto.HelloResponse, error) {
	request := &proto.HelloRequest{Magic: proto.Magic, ClientName: o.ClientName,
		ClientVersion: o.ClientVersion, AllowStale: o.AllowStale}
	for _, info := range proto.Commands() {
		request.Commands = append(request.Commands, proto.CommandRange{
			Command: info.Command, VersionMin: info.VersionMin, VersionMax: info.VersionMax})
	}
	if _, err := nc.Write(proto.AppendFrame(nil, 1, request)); err != nil {
		return nil, err
	}
	var head [proto.FrameHeaderBytes]byte
	if _, err := io.ReadFull(nc, head[:]); err != nil {
		return nil, err
	}
	h, _, err := proto.DecodeFrameHeader(head[:], helloBytesMax)
	if err != nil {
		return nil, fmt.Errorf("the server is not a PulseMQ broker: %w", err)
	}
	payload := make([]byte, h.PayloadBytes())
	if _, err := io.ReadFull(nc, payload); err != nil {
		return nil, err
	}
	if h.Command == proto.CommandError {
		rejection := new(proto.Error)
		if err := rejection.Decode(payload); err != nil {
			return nil, err
		}
		return nil, rejection
	}
	hello := new(proto.HelloResponse)
	if h.Command != proto.CommandHello || !h.Answer {
		return nil, fmt.Errorf("the server is not a PulseMQ broker: it responded to HELLO with %v", h.Command)
	}
	if err := hello.Decode(payload); err != nil {
		return nil, err
	}
	if hello.Magic != proto.Magic {
		return nil, fmt.Errorf("the server is not a PulseMQ broker: its magic number is %#x instead of %#x",
			hello.Magic, uint32(proto.Magic))
	}
	if err := versions(hello.Commands).check(proto.CommandMetadata); err != nil {
		return nil, err
	}
	return hello, nil
}

// versions lists the command versions that a broker supports.
type versions []proto.CommandRange

// check returns an error if the broker does not support the client's version of a command.
func (v versions) check(command proto.Command) error {
	ours := command.Version()
	for _, theirs := range v {
		if theirs.Command != command {
			continue
		}
		if ours < theirs.VersionMin || ours > theirs.VersionMax {
			return proto.CodeUnsupportedVersion.Errorf("this client uses version %d of %v, but the broker supports versions %d to %d; upgrade whichever is older",
				ours, command, theirs.VersionMin, theirs.VersionMax)
		}
		return nil
	}
	return proto.CodeUnknownCommand.Errorf("the broker does not support %v; upgrade the broker",
		command)
}
