package main

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// nodeWithoutTLS returns a connection in memory, whose other end responds to a handshake in plaintext.
func nodeWithoutTLS(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	go io.Copy(io.Discard, server)
	go server.Write([]byte("this is not TLS"))
	return client, nil
}

func TestTheAPIForwardsATokenOnlyOverTLS(t *testing.T) {
	const remote, local = "node-2.invalid:9090", "127.0.0.2:9090"
	for _, c := range []struct {
		settings, address string
		hasToken          bool
		want              error
	}{
		{"", remote, true, pulsemq.ErrPlaintextToken},
		{"", remote, false, nil}, // a password is never sent
		{"", local, true, nil},
		{"network.plaintext=true", remote, true, nil},
	} {
		for _, hasTLS := range []bool{true, false} {
			s := brokerWithTLS(t, "tls.mode=optional "+c.settings).security
			if !hasTLS {
				s.TLS = nil
			}
			d := apiDialer{security: s, hasToken: c.hasToken, tcp: nodeWithoutTLS}
			conn, err := d.dial(t.Context(), "tcp", c.address)
			if !errors.Is(err, c.want) {
				t.Errorf("%+v, TLS on this node %v: got %v", c, hasTLS, err)
			}
			if err == nil {
				conn.Close()
			}
		}
	}
}

func TestTheAPIDoesNotFallBackIfTLSIsRequired(t *testing.T) {
	d := apiDialer{security: brokerWithTLS(t, "network.plaintext=true").security, tcp: nodeWithoutTLS}
	if conn, err := d.dial(t.Context(), "tcp", "node-2.invalid:9090"); err == nil {
		conn.Close()
		t.Error("got a connection without TLS")
	}
}
