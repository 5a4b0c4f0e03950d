package secure

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
)

// Set is an immutable snapshot of a Store's files.
type Set struct {
	Own    tls.Certificate
	Server *tls.Config

	name    core.CertificateName
	cas     []*x509.Certificate
	revoked map[serial]bool
}

// serial uniquely identifies a certificate.
type serial struct{ issuer, number string }

// Chains lead from the peer's certificate to trusted CAs.
type Chains = [][]*x509.Certificate

// parseAll parses the PEM blocks of a type. There must be at least one.
func parseAll[T any](text []byte, kind string, parse func([]byte) (T, error)) ([]T, error) {
	var all []T
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == kind {
			parsed, err := parse(block.Bytes)
			if err != nil {
				return nil, err
			}
			all = append(all, parsed)
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("the file contains no PEM block of type %s", kind)
	}
	return all, nil
}

func (s *Set) readCAs(text []byte) (err error) {
	s.cas, err = parseAll(text, "CERTIFICATE", x509.ParseCertificate)
	return err
}

func (s *Set) readRevocations(text []byte) error {
	lists, err := parseAll(text, "X509 CRL", x509.ParseRevocationList)
	if err != nil && strings.Contains(err.Error(), "unsupported crl version") {
		return fmt.Errorf("%w: the revocation list must be version 2; set crlnumber in the OpenSSL configuration and run openssl ca -gencrl again",
			err)
	}
	s.revoked = make(map[serial]bool)
	for _, list := range lists {
		i := slices.IndexFunc(s.cas, func(ca *x509.Certificate) bool {
			return list.CheckSignatureFrom(ca) == nil
		})
		if i < 0 {
			return fmt.Errorf("the revocation list from %s is not signed by any of the configured CAs",
				list.Issuer)
		}
		issuer := string(s.cas[i].RawSubject)
		for _, entry := range list.RevokedCertificateEntries {
			s.revoked[serial{issuer, entry.SerialNumber.String()}] = true
		}
	}
	return err
}

func (s *Set) configure(o *Options) {
	s.Server = &tls.Config{
		Certificates:                []tls.Certificate{s.Own},
		MinVersion:                  tls.VersionTLS12,
		DynamicRecordSizingDisabled: true,
		SessionTicketsDisabled:      true, // resumption would bypass changes to the CAs
	}
	if o.MinVersion == core.TLS13 {
		s.Server.MinVersion = tls.VersionTLS13
	}
	if len(s.cas) == 0 {
		return
	}
	s.Server.ClientCAs = x509.NewCertPool()
	for _, ca := range s.cas {
		s.Server.ClientCAs.AddCert(ca)
	}
	s.Server.ClientAuth = tls.VerifyClientCertIfGiven
	if o.Mutual {
		s.Server.ClientAuth = tls.RequireAndVerifyClientCert
	}
	s.Server.VerifyConnection = func(state tls.ConnectionState) error {
		if _, err := s.Identity(state.VerifiedChains); err != nil {
			return &tls.CertificateVerificationError{Err: err}
		}
		return nil
	}
}

// Trusts reports whether previously verified chains still lead to a trusted CA and contain no
// revoked certificate. It checks no signatures, so a reactor can afford it for every connection.
func (s *Set) Trusts(chains Chains) bool {
	rooted := false
	for _, chain := range chains {
		for _, c := range chain {
			if s.revoked[serial{string(c.RawIssuer), c.SerialNumber.String()}] {
				return false
			}
		}
		rooted = rooted || slices.ContainsFunc(s.cas, chain[len(chain)-1].Equal)
	}
	return rooted
}

// SharesCA reports whether two sets trust a CA with the same key.
func (s *Set) SharesCA(other *Set) bool {
	for _, ours := range s.cas {
		for _, theirs := range other.cas {
			if slices.Equal(ours.RawSubjectPublicKeyInfo, theirs.RawSubjectPublicKeyInfo) {
				return true
			}
		}
	}
	return false
}

// Identity returns the identity in a verified certificate, or nil if there is no certificate.
func (s *Set) Identity(chains Chains) (*access.Identity, error) {
	if len(chains) == 0 {
		return nil, nil
	}
	if !s.Trusts(chains) {
		return nil, errors.New("the certificate is revoked, or its CA is no longer trusted")
	}
	leaf := chains[0][0]
	var names []string
	switch s.name {
	case core.CertificateCN:
		for _, attribute := range leaf.Subject.Names {
			if attribute.Type.String() == "2.5.4.3" { // there may be several
				names = append(names, leaf.Subject.CommonName)
			}
		}
	case core.CertificateDNS:
		names = leaf.DNSNames
	case core.CertificateURI:
		for _, uri := range leaf.URIs {
			names = append(names, uri.String())
		}
	}
	if len(names) != 1 {
		return nil, fmt.Errorf("the certificate has %d names of the type that tls.client-name selects; it must have exactly one",
			len(names))
	}
	subject, err := distinguishedName(leaf.RawSubject)
	if err != nil {
		return nil, fmt.Errorf("invalid subject in the certificate: %w", err)
	}
	id := &access.Identity{Name: access.Cert + names[0], Subject: subject, Via: "certificate", Expires: leaf.NotAfter}
	if problem := access.NameProblem(id.Name); problem != "" {
		return nil, errors.New("invalid name in the certificate: " + problem)
	}
	for _, c := range chains[0] {
		if c.NotAfter.Before(id.Expires) {
			id.Expires = c.NotAfter
		}
	}
	return id, nil
}

// Verify checks a server's certificates as crypto/tls does. An empty host skips the name check.
func Verify(sent []*x509.Certificate, roots *x509.CertPool, host string) (Chains, error) {
	return verifyChain(sent, x509.VerifyOptions{Roots: roots, DNSName: host})
}

func verifyChain(sent []*x509.Certificate, o x509.VerifyOptions) (Chains, error) {
	o.Intermediates = x509.NewCertPool()
	for _, c := range sent[1:] {
		o.Intermediates.AddCert(c)
	}
	return sent[0].Verify(o)
}
