package pulsemq

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// dialTokenBroker connects to a broker that asks for a token, and then never responds.
func dialTokenBroker(context.Context, string, string) (net.Conn, error) {
	hello := &proto.HelloResponse{Magic: proto.Magic, WindowBytes: 1 << 20, WindowRequests: 1,
		Limits: proto.Limits{FrameBytesMax: 1 << 20}, Mechanisms: []string{proto.MechanismBearer}}
	for _, c := range proto.Commands() {
		hello.Commands = append(hello.Commands,
			proto.CommandRange{Command: c.Command, VersionMin: c.VersionMin, VersionMax: c.VersionMax})
	}
	near, far := net.Pipe()
	go io.Copy(io.Discard, far)
	go far.Write(proto.AppendFrame(nil, 1, hello))
	return near, nil
}

func TestConnectBlamesTheTokenFunctionOnlyIfItIsAtFault(t *testing.T) {
	hang := func(t *testing.T) (string, error) {
		<-t.Context().Done()
		return "", nil
	}
	for _, test := range []struct {
		name    string
		token   func(*testing.T) (string, error)
		timeout time.Duration
		want    string
	}{
		{"it hangs during the first attempt", hang, time.Second, "the token function did not return in time"},
		{"it hangs in several attempts", hang, time.Minute, "the token function did not return in time"},
		{"it fails", func(*testing.T) (string, error) { return "", errors.New("no issuer") }, time.Second,
			"cannot get the token: no issuer"},
		{"the broker hangs", func(*testing.T) (string, error) { return "token", nil }, time.Second,
			"no broker could be reached"},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), test.timeout)
			defer cancel()
			_, err := Connect(ctx, "a.test:1", ClientDial(dialTokenBroker),
				ClientToken(func(context.Context) (string, error) { return test.token(t) }))
			if !errors.Is(err, ErrUnreachable) || !strings.Contains(err.Error(), test.want) ||
				strings.Contains(err.Error(), "broker") != strings.Contains(test.want, "broker") {
				t.Errorf("%s: got %v, want %s", test.name, err, test.want)
			}
		})
	}
}
