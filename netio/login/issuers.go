package login

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"sync"

	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
)

// issuerName matches a valid name for an issuer. The name and a colon form a prefix for the
// issuer's principals. Names contain no colon, so one issuer's prefix never begins with another's.
var issuerName = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,31}$`)

// AddIssuer makes the authenticator accept tokens from another issuer besides oidc.issuer, which
// must be set. The added issuer's principals are named "token:NAME:..." and "group:NAME:...". Call
// AddIssuer before the authenticator is used.
func (a *Authenticator) AddIssuer(name string, c core.OIDCConfig, issuerCAs *x509.CertPool,
	log *slog.Logger) error {
	if !issuerName.MatchString(name) {
		return errors.New("the name must be 1 to 32 lowercase letters, digits and hyphens")
	}
	if a.issuer(c.Issuer) != nil {
		return fmt.Errorf("the issuer %s is configured twice", c.Issuer)
	}
	added := &tokenVerifier{oidc: c, keys: newKeyCache(c, issuerCAs, log), prefix: name + ":"}
	a.issuers[0].reserved = append(a.issuers[0].reserved, added.prefix)
	a.issuers = append(a.issuers, added)
	return nil
}

// issuer returns the issuer that an iss claim names, or nil.
func (a *Authenticator) issuer(iss any) *tokenVerifier {
	if i := slices.IndexFunc(a.issuers, func(t *tokenVerifier) bool { return iss == t.oidc.Issuer }); i >= 0 {
		return a.issuers[i]
	}
	return nil
}

// verifyToken checks a token using only the keys and rules of the issuer in the token's iss claim.
func (a *Authenticator) verifyToken(text string) (id *access.Identity, name string, err error) {
	token, err := jwt.ParseSigned(text, algorithms)
	if err != nil {
		return nil, "", errors.New("the token is not a JWT signed with RSA, ECDSA or EdDSA")
	}
	var claims map[string]any
	if token.UnsafeClaimsWithoutVerification(&claims) != nil {
		return nil, "", errors.New("the token's claims are not a JSON object")
	}
	issuer := a.issuer(claims["iss"])
	if issuer == nil {
		return nil, "", errors.New("the token's iss claim does not match oidc.issuer or an extra issuer")
	}
	return issuer.verify(token, a.now())
}

// WatchKeys loads the issuers' signing keys and keeps them fresh until ctx is canceled. Without an
// issuer, it returns immediately.
func (a *Authenticator) WatchKeys(ctx context.Context) {
	var watching sync.WaitGroup
	for _, t := range a.issuers {
		watching.Go(func() { t.keys.watch(ctx) })
		if t.keys.file != "" {
			watching.Go(func() { t.keys.storeChanges(ctx) })
		}
	}
	watching.Wait()
}

// KeysFailing reports whether the latest attempt to load some issuer's signing keys failed.
func (a *Authenticator) KeysFailing() bool {
	return slices.ContainsFunc(a.issuers, func(t *tokenVerifier) bool { return t.keys.failing() })
}
