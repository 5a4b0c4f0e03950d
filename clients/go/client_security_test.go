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

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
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
			_, err := Connect(ctx, "a.test:1", ClientDial(dialTokenBroker), ClientAllowPlaintextToken(),
				ClientToken(func(context.Context) (string, error) { return test.token(t) }))
			if !errors.Is(err, ErrUnreachable) || !strings.Contains(err.Error(), test.want) ||
				strings.Contains(err.Error(), "broker") != strings.Contains(test.want, "broker") {
				t.Errorf("%s: got %v, want %s", test.name, err, test.want)
			}
		})
	}
}

func TestATokenIsSentWithoutTLSOnlyToLoopback(t *testing.T) {
	token := ClientToken(func(context.Context) (string, error) { return "secret", nil })
	noDial := func(context.Context, string, string) (net.Conn, error) {
		t.Error("the client has dialed")
		return nil, net.ErrClosed
	}
	for _, test := range []struct {
		brokers string
		option  ClientOption
		refused bool
	}{
		{"mq://a.test", token, true},
		{"127.0.0.1,192.0.2.1", token, true},
		{"localhost.test", token, true},
		{"localhost,127.0.0.2,[::1]:9090", token, false},
		{"mqs://a.test", token, false},
		{"unix:admin.sock", token, false},
		{"mq://a.test", ClientAllowPlaintextToken(), false},
		{"mq://a.test", ClientUser("app", "password"), false},
	} {
		client, err := Connect(t.Context(), test.brokers, ClientLazy(), ClientDial(noDial), token, test.option)
		if err == nil {
			client.Close()
		}
		if errors.Is(err, ErrPlaintextToken) != test.refused || err != nil && !strings.Contains(err.Error(), "mqs://") {
			t.Errorf("%s: got %v, want a refusal: %t", test.brokers, err, test.refused)
		}
	}
	// The addresses that brokers advertise are checked too.
	_, err := conn.Dial(t.Context(), "a.test:9090", &conn.Options{ProtectToken: true, Dial: noDial})
	if !errors.Is(err, ErrPlaintextToken) || !conn.IsRejected(err) {
		t.Errorf("got %v, want a permanent refusal", err)
	}
}
