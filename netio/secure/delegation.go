package secure

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
)

// DelegationProtocol is the ALPN name with which a broker connects on behalf of a client.
const DelegationProtocol = "pulsemq-delegation/1"

// Delegation lets the admin API act for a caller who has logged in by certificate, whose key it
// does not have. It shakes hands with a key that only brokers have, and sends
//
//	its own certificate, the caller's, the intermediates of both
//
// From there on the connection is the caller's, and ends when that certificate expires or is
// revoked.
type Delegation struct {
	clients *Store
	nodes   *Store // nil without TLS between nodes
	member  func(node *x509.Certificate) bool
	local   tls.Certificate // of this process, the only one that knows it
}

// NewDelegation trusts this process, and the nodes that member knows.
func NewDelegation(clients, nodes *Store, member func(*x509.Certificate) bool) (*Delegation,
	error) {
	public, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, err
	}
	blank := &x509.Certificate{}
	der, err := x509.CreateCertificate(rand.Reader, blank, blank, public, key)
	local := tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
	return &Delegation{clients, nodes, member, local}, err
}

// OnBehalfOf has a client's configuration connect as the owner of a chain of certificates.
func (d *Delegation) OnBehalfOf(caller []*x509.Certificate, config *tls.Config) {
	own := d.local
	if d.nodes != nil {
		own = d.nodes.Current().Own
	}
	sent := [][]byte{own.Certificate[0]}
	for _, c := range caller {
		sent = append(sent, c.Raw)
	}
	own.Certificate = append(sent, own.Certificate[1:]...)
	config.NextProtos, config.Certificates = []string{DelegationProtocol}, []tls.Certificate{own}
}

// Server is the configuration for a client that asks for DelegationProtocol. The handshake proves
// only that it has the key of its first certificate: Verify has to follow.
func (d *Delegation) Server() *tls.Config {
	c := d.clients.Current().Server.Clone()
	c.NextProtos, c.MinVersion = []string{DelegationProtocol}, tls.VersionTLS13
	c.ClientAuth, c.ClientCAs = tls.RequireAnyClientCert, nil
	return c
}

// Verify returns the chains of the caller for whom a broker has connected.
func (d *Delegation) Verify(sent []*x509.Certificate) (chains Chains, err error) {
	if len(sent) < 2 || !d.isBroker(sent) {
		err = errors.New("only a node of this cluster may connect on behalf of a client")
	} else if chains, err = d.clients.Current().verifyClient(sent[1:]); err == nil {
		return chains, nil
	}
	return nil, &tls.CertificateVerificationError{Err: fmt.Errorf("delegation: %w", err)}
}

func (d *Delegation) isBroker(sent []*x509.Certificate) bool {
	if d.nodes == nil {
		return slices.Equal(sent[0].Raw, d.local.Certificate[0])
	}
	trust := d.nodes.Current()
	chains, err := trust.verifyClient(sent)
	return err == nil && trust.Trusts(chains) && d.member(sent[0])
}

func (s *Set) verifyClient(sent []*x509.Certificate) (Chains, error) {
	if s.Server.ClientCAs == nil { // which would stand for the system's
		return nil, errors.New("no client CA is configured (tls.client-ca-file)")
	}
	return verifyChain(sent, x509.VerifyOptions{Roots: s.Server.ClientCAs,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
}
