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

// Delegation lets the admin API act for a caller that authenticated with a certificate, without
// having the caller's key. The admin API performs the TLS handshake with a key that only brokers
// have. It sends its own certificate, then the caller's certificate, then the intermediates of
// both.
//
// The connection then has the caller's identity, and ends when the caller's certificate expires or
// is revoked.
type Delegation struct {
	clients *Store
	nodes   *Store // nil without TLS between nodes
	member  func(node *x509.Certificate) bool
	local   tls.Certificate // known only to this process
}

// NewDelegation returns a Delegation that trusts this process, and any node whose certificate the
// member function accepts.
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

// OnBehalfOf configures a TLS client to connect as the owner of the certificate chain caller.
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

// Server returns the configuration for a client that requests DelegationProtocol. The handshake
// proves only that the client has the key of its first certificate, so Verify must follow.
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
	if s.Server.ClientCAs == nil { // nil would select the system's CAs
		return nil, errors.New("no client CA is configured (tls.client-ca-file)")
	}
	return verifyChain(sent, x509.VerifyOptions{Roots: s.Server.ClientCAs,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
}
