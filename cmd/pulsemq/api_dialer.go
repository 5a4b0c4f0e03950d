package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/secure"
)

// apiDialer connects the HTTP API's client for one caller to the brokers, at plain HOST:PORT addresses. It uses TLS if
// this node has it.
type apiDialer struct {
	*security
	chain    []*x509.Certificate // the caller's, if it has authenticated with one
	hasToken bool
	tcp      func(ctx context.Context, network, address string) (net.Conn, error)
}

func (d *apiDialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(address)
	if d.TLS != nil {
		conn, err := d.dialTLS(ctx, network, address, host)
		if lacksTLS := secure.IsPlaintext(err); !lacksTLS || !d.TLS.Optional() || len(d.chain) > 0 {
			return conn, err
		}
	}
	if d.hasToken && !core.HostIsLoopback(host) && !d.config.Network.Plaintext {
		return nil, fmt.Errorf("%w, and the connection to the node at %s has none: turn on TLS on all nodes, use a password, or set network.plaintext=true",
			pulsemq.ErrPlaintextToken, address)
	}
	return d.tcp(ctx, network, address)
}

func (d *apiDialer) dialTLS(ctx context.Context, network, address, host string) (net.Conn, error) {
	config := &tls.Config{
		ServerName:         host,
		InsecureSkipVerify: true, // verifyBroker does it
		VerifyConnection:   func(state tls.ConnectionState) error { return d.verifyBroker(host, state.PeerCertificates) },
	}
	if len(d.chain) > 0 {
		d.Delegation.OnBehalfOf(d.chain, config)
	}
	raw, err := d.tcp(ctx, network, address)
	if err != nil {
		return nil, err
	}
	conn := tls.Client(raw, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, err
	}
	return conn, nil
}
