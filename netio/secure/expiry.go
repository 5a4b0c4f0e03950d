package secure

import (
	"bytes"
	"crypto/x509"
	"slices"
	"time"
)

// Chain returns the certificate that is presented to peers, followed by the intermediates that are
// sent with it. It skips intermediates that Go cannot parse. Clients in other languages may still
// accept those.
func (s *Set) Chain() []*x509.Certificate {
	chain := []*x509.Certificate{s.Own.Leaf}
	for _, der := range s.Own.Certificate[1:] {
		if c, err := x509.ParseCertificate(der); err == nil {
			chain = append(chain, c)
		}
	}
	return chain
}

// FirstToExpire returns the certificate that expires first among the chain and the trusted CAs.
func (s *Set) FirstToExpire() *x509.Certificate {
	return slices.MinFunc(append(s.Chain(), s.cas...),
		func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
}

// Expiring returns the first certificate to expire within the notice period, or nil if there is
// none. The period is capped at a quarter of a certificate's lifetime, because short-lived
// certificates are renewed automatically with a half or a third of their lifetime left. The period
// for a CA is never shorter than the one for the set's own certificate.
func (s *Set) Expiring(notice time.Duration, now time.Time) (first *x509.Certificate) {
	for _, c := range append(s.Chain(), s.cas...) {
		due := c.NotAfter.Sub(now) < min(notice, max(lifetime(c), lifetime(s.Own.Leaf))/4)
		if due && (first == nil || c.NotAfter.Before(first.NotAfter)) {
			first = c
		}
	}
	return first
}

// Expired reports whether the set's own certificate, or an issuer that it depends on, has expired. An expired CA
// doesn't count if it has been renewed, or is trusted only for other certificates.
func (s *Set) Expired(now time.Time) bool {
	known, c := append(s.Chain(), s.cas...), s.Own.Leaf
	for range known { // no path is longer
		issuers := slices.DeleteFunc(slices.Clone(known), func(issuer *x509.Certificate) bool {
			return !bytes.Equal(issuer.RawSubject, c.RawIssuer) ||
				c.AuthorityKeyId != nil && !bytes.Equal(issuer.SubjectKeyId, c.AuthorityKeyId)
		})
		if now.After(c.NotAfter) || len(issuers) == 0 || slices.Contains(issuers, c) {
			break
		}
		c = slices.MaxFunc(issuers, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	}
	return now.After(c.NotAfter)
}

func lifetime(c *x509.Certificate) time.Duration { return c.NotAfter.Sub(c.NotBefore) }
