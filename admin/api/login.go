package api

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/admin/sso"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const tokenBytesMax = 16 << 10

// Login holds a caller's credentials.
type Login struct {
	User   string `json:"user,omitempty" maxLength:"255"`
	Secret string `json:"secret,omitempty" maxLength:"1024" doc:"The user's password."`
	Token  string `json:"token,omitempty" maxLength:"16384" doc:"A token, as an alternative to user and secret."`

	// Chain is the TLS-verified certificate chain in DER, leaf first. A request body cannot set it.
	Chain string `json:"-"`
	// Address is the caller's IP address, for ACLs and the audit log. It is set only for Options.Connect,
	// and is empty if the client will serve several addresses.
	Address string `json:"-"`

	newest *atomic.Pointer[string] // replaces Token after a renewal
	signOn *sso.Session            // the source of Token, after single sign-on
}

// NewestToken is the token source for the client that Options.Connect opens. It returns Token until
// the same principal presents a newer one, so that the client and its leases outlive a token.
func (l Login) NewestToken(context.Context) (string, error) {
	if l.newest == nil {
		return l.Token, nil
	}
	return *l.newest.Load(), nil
}

// expiryOf returns a token's exp claim, or a time in the past if it has none. It verifies nothing,
// so the result means something only for a token that the broker has accepted.
func expiryOf(token string) time.Time {
	_, rest, _ := strings.Cut(token, ".")
	encoded, _, _ := strings.Cut(rest, ".")
	payload, err := base64.RawURLEncoding.DecodeString(encoded)
	var claims map[string]any
	if err != nil || json.Unmarshal(payload, &claims) != nil {
		return time.Time{}
	}
	seconds, _ := claims["exp"].(float64)
	return time.Unix(int64(seconds), 0)
}

// expired reports whether the login is a token that has expired. The API has to check this itself,
// because the caller's client may have moved on to a newer token.
func (l Login) expired() bool { return l.Token != "" && !time.Now().Before(expiryOf(l.Token)) }

// digest identifies credentials without revealing them, so comparing two need not take constant
// time.
type digest [sha256.Size]byte

func digestOf(parts ...string) digest { return sha256.Sum256(fmt.Appendf(nil, "%q", parts)) }

func (l Login) digest() digest { return digestOf(l.User, l.Secret, l.Token, l.Chain, l.Address) }

// explain replaces the client's error for rejected credentials with a message for the user.
// Options.Connect returns a bare protocol error if it refuses before trying the credentials, for
// example because authentication is off. That error has the real reason, so it is kept.
func (l Login) explain(err error) error {
	if _, bare := err.(*proto.Error); bare || !errors.Is(err, pulsemq.ErrUnauthenticated) {
		return err
	}
	p := problemOf(err)
	switch {
	case l.User != "":
		p.Detail = "Wrong user name or password"
	case len(l.Token) > tokenBytesMax:
		p.Detail = fmt.Sprintf("The token is %d bytes long; the limit is 16 KiB", len(l.Token))
	case l.Token != "":
		p.Detail = "The token is invalid or has expired"
	}
	return p
}

// admit returns the request's caller, which must be released.
func (a *API) admit(ctx context.Context, r *http.Request, needs core.AnonymousAccess) (_ *caller,
	err error) {
	defer func() { a.sessions.endIfRejected(r, err) }()
	login, err := a.loginOf(r)
	switch {
	case err != nil:
		return nil, err
	case login != Login{} || a.options.Anonymous >= needs:
		return a.callers.acquire(ctx, login)
	case a.options.Anonymous == core.AnonymousNone:
		return nil, problemf(http.StatusUnauthorized,
			"authentication required: provide a user name and password, or a token")
	}
	return nil, problemf(http.StatusForbidden,
		"anonymous users cannot read messages or make changes on this port: "+
			"sign in, use pulsectl console, or set admin.anonymous=all")
}

func (a *API) loginOf(r *http.Request) (Login, error) {
	header := r.Header.Get("Authorization")
	if header == "" {
		if login := a.sessions.find(r); login != (Login{}) || a.options.Certificate == nil {
			return login.current(r.Context())
		}
		return a.options.Certificate(r)
	}
	if user, secret, ok := r.BasicAuth(); ok && user != "" {
		return Login{User: user, Secret: secret}, nil
	}
	if scheme, token, _ := strings.Cut(header, " "); strings.EqualFold(scheme, "Bearer") &&
		token != "" {
		return Login{Token: token}, nil
	}
	return Login{}, problemf(http.StatusUnauthorized,
		"the Authorization header must be Basic with a user name, or Bearer with a token")
}
