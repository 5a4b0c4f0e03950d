package sso

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"
	"golang.org/x/oauth2"

	"github.com/pulsemq/pulsemq/core"
)

// renewAheadMax is how long before its expiry a token is renewed, at most. A short-lived token is
// renewed halfway through its life.
const renewAheadMax = 2 * time.Minute

// ErrEnded means that the user has to sign in again.
var ErrEnded = errors.New("your session has ended: sign in again")

// Session holds the tokens of one sign-in. It is safe for concurrent use.
type Session struct {
	provider *Provider
	subject  string

	mu              sync.Mutex
	token, refresh  string
	expiry, renewAt time.Time
	// renewing is closed when the running renewal ends, and is nil if there is none. Only one runs at
	// a time, because a provider may accept a refresh token only once.
	renewing chan struct{}
}

type claims struct {
	jwt.Claims
	Nonce string `json:"nonce"`
}

// claimsOf reads a JWT without checking its signature. The token comes directly from the provider's
// token endpoint (OpenID Connect Core 1.0, section 3.1.3.7).
func claimsOf(token string) (c claims, ok bool) {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return c, false
	}
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	ok = err == nil && json.Unmarshal(payload, &c) == nil && c.Expiry != nil
	return c, ok
}

func idToken(tokens *oauth2.Token) string {
	token, _ := tokens.Extra("id_token").(string)
	return token
}

func (p *Provider) newSession(tokens *oauth2.Token, nonce string) (*Session, error) {
	id, ok := claimsOf(idToken(tokens))
	switch {
	case !ok:
		return nil, errors.New("the identity provider did not return a valid ID token")
	case id.Issuer != p.oidc.Issuer || !id.Audience.Contains(p.oidc.ConsoleClientID):
		return nil, errors.New("the ID token is from another issuer or for another client")
	case id.Nonce != nonce:
		return nil, errors.New("the ID token belongs to another sign-in")
	}
	s := &Session{provider: p, subject: id.Subject}
	if !s.store(tokens) {
		return nil, errors.New("the access token is not a JWT: set oidc.console-token=id")
	}
	return s, nil
}

// store keeps the provider's response, and reports whether it has a token that the broker can use.
func (s *Session) store(tokens *oauth2.Token) bool {
	token := idToken(tokens)
	if id, ok := claimsOf(token); ok && id.Subject != s.subject {
		return false
	}
	if s.provider.oidc.ConsoleToken == core.ConsoleAccessToken {
		token = tokens.AccessToken
	}
	c, ok := claimsOf(token)
	if ok {
		s.token, s.refresh, s.expiry = token, tokens.RefreshToken, c.Expiry.Time()
		now := s.provider.now()
		left := s.expiry.Sub(now)
		s.renewAt = now.Add(max(left/2, left-renewAheadMax, retryPause))
	}
	return ok
}

// Token returns a token that has not expired, and renews it first if it is about to. The error is
// ErrEnded, or ErrUnavailable if a later call may succeed.
func (s *Session) Token(ctx context.Context) (string, error) {
	if done, valid := s.renewIfDue(); done != nil {
		if valid {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, s.provider.renewWait)
			defer cancel()
		}
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.provider.now().Before(s.expiry):
		return s.token, nil
	case s.refresh != "":
		return "", ErrUnavailable
	}
	return "", ErrEnded
}

// renewIfDue returns the running renewal, if any, and whether the token is still valid.
func (s *Session) renewIfDue() (done <-chan struct{}, valid bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.provider.now()
	if s.renewing == nil && s.refresh != "" && !now.Before(s.renewAt) {
		s.renewing = make(chan struct{})
		go s.renew(s.refresh) // it outlives the request, or the new refresh token would be lost
	}
	return s.renewing, now.Before(s.expiry)
}

func (s *Session) renew(refresh string) {
	p := s.provider
	var tokens *oauth2.Token
	config, err := p.config("")
	if err == nil {
		source := config.TokenSource(p.withClient(context.Background()), &oauth2.Token{RefreshToken: refresh})
		if tokens, err = source.Token(); err != nil {
			err = p.explain(err)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	defer close(s.renewing) // once the outcome is stored
	s.renewing = nil
	switch r, rejected := errors.AsType[*rejection](err); {
	case rejected: // the user has signed out at the provider, or was removed
		p.log.Info("the identity provider ended a console session", "reason", core.Quote(r.code))
		s.refresh, s.expiry = "", time.Time{}
	case err != nil:
		s.renewAt = p.now().Add(retryPause)
	case !s.store(tokens):
		p.log.Warn("cannot renew a console session: the identity provider returned no new token for the user; try oidc.console-token=access")
		s.refresh = ""
	}
}
