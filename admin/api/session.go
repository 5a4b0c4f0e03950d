package api

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
)

const (
	sessionTime = 12 * time.Hour
	sessionsMax = 1024
	// principalSessionsMax keeps one user's sign-ins from ending everyone else's sessions.
	principalSessionsMax = 64

	// loginBytesMax bounds a body that is read without authentication. The longest token fits.
	loginBytesMax = 20 << 10
)

// sessions keeps browser logins in memory, so that pages never have to store a secret.
type sessions struct {
	mu       sync.Mutex
	byCookie map[digest]session
}

type session struct {
	login     Login
	principal string
	ends      time.Time
}

// Session tells the console who the caller is.
type Session struct {
	LoggedIn    bool   `json:"logged_in"`
	User        string `json:"user,omitempty"`
	Certificate bool   `json:"certificate,omitempty" doc:"True if the caller authenticated with a client certificate."`
	ViewOnly    bool   `json:"view_only" doc:"True if the caller is anonymous and cannot read messages or make changes."`
	TraceURL    string `json:"trace_url,omitempty"`
}

func (a *API) sessionRoutes() {
	route(a, view, operation("GET /session", "getSession", "Get the current user"),
		func(ctx context.Context, c *caller, _ *struct{}) (Session, error) {
			login, _ := a.loginOf(exchangeOf(ctx).r)
			err := c.confirm(ctx) // the login may have expired or become required
			a.sessions.endIfRejected(exchangeOf(ctx).r, err)
			anonymous := login == Login{}
			if login.Token != "" {
				login.User = c.principal
			}
			return Session{LoggedIn: !anonymous, User: login.User, TraceURL: a.options.TraceURL,
				Certificate: login.Chain != "",
				ViewOnly:    anonymous && a.options.Anonymous < all}, err
		})
	logIn := a.signInOperation("POST /session", "logIn", "Sign in and start a 12-hour browser session")
	huma.Register(a.routes, logIn,
		func(ctx context.Context, in *struct{ Body Login }) (*struct{}, error) {
			if (in.Body.User == "") == (in.Body.Token == "") {
				return nil, problemf(http.StatusUnprocessableEntity,
					"provide either a user name and password, or a token")
			}
			if err := a.signIn(ctx, in.Body); err != nil {
				return nil, problemOf(err)
			}
			return nil, nil
		})
	huma.Register(a.routes, operation("DELETE /session", "logOut", "Sign out"),
		func(ctx context.Context, _ *struct{}) (*struct{}, error) {
			a.sessions.end(exchangeOf(ctx))
			return nil, nil
		})
}

// signIn has the broker verify a login, and starts a session with it.
func (a *API) signIn(ctx context.Context, login Login) error {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	c, err := a.callers.acquire(ctx, login)
	if err != nil {
		return err
	}
	defer c.release()
	if err := c.confirm(ctx); err != nil { // its client may predate a revocation
		return login.explain(err)
	}
	a.sessions.begin(exchangeOf(ctx), login, c.principal)
	return nil
}

// cookieFor returns the session cookie without a value. Browsers accept __Host- only over TLS.
func cookieFor(r *http.Request) *http.Cookie {
	c := &http.Cookie{Name: "pulsemq", Path: "/", HttpOnly: true, SameSite: http.SameSiteStrictMode}
	if r.TLS != nil || r.Header.Get("X-Forwarded-Proto") == "https" {
		c.Name, c.Secure = "__Host-pulsemq", true
	}
	return c
}

func cookieOf(r *http.Request) digest {
	c, err := r.Cookie(cookieFor(r).Name)
	if err != nil {
		return digest{}
	}
	return sha256.Sum256([]byte(c.Value))
}

// find returns the login of a request's session, or the zero Login.
func (s *sessions) find(r *http.Request) Login {
	s.mu.Lock()
	defer s.mu.Unlock()
	if found := s.byCookie[cookieOf(r)]; time.Now().Before(found.ends) {
		return found.login
	}
	return Login{}
}

// begin starts a session. At a limit, it ends the oldest session of the principal, or of the
// principal that has the most.
func (s *sessions) begin(e exchange, login Login, principal string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byCookie == nil {
		s.byCookie = map[digest]session{}
	}
	delete(s.byCookie, cookieOf(e.r))
	maps.DeleteFunc(s.byCookie, func(_ digest, one session) bool {
		return time.Now().After(one.ends)
	})
	own := slices.DeleteFunc(slices.Collect(maps.Keys(s.byCookie)),
		func(cookie digest) bool { return s.byCookie[cookie].principal != principal })
	byEnd := func(a, b digest) int { return s.byCookie[a].ends.Compare(s.byCookie[b].ends) }
	switch {
	case len(own) >= principalSessionsMax:
		delete(s.byCookie, slices.MinFunc(own, byEnd))
	case len(s.byCookie) >= sessionsMax:
		delete(s.byCookie, slices.MinFunc(s.ofBusiest(), byEnd))
	}
	c := cookieFor(e.r)
	c.Value, c.MaxAge = rand.Text()+rand.Text(), int(sessionTime.Seconds())
	s.byCookie[sha256.Sum256([]byte(c.Value))] = session{login, principal, time.Now().Add(sessionTime)}
	http.SetCookie(e.w, c)
}

// ofBusiest returns the sessions of the principals that have the most. It requires s.mu.
func (s *sessions) ofBusiest() []digest {
	counts, most := map[string]int{}, 0
	for _, one := range s.byCookie {
		counts[one.principal]++
		most = max(most, counts[one.principal])
	}
	return slices.DeleteFunc(slices.Collect(maps.Keys(s.byCookie)),
		func(cookie digest) bool { return counts[s.byCookie[cookie].principal] < most })
}

// endIfRejected ends a request's session if err says that its credentials are no longer valid. Otherwise
// an open browser tab would keep trying them, and would sign in by itself if the user was enabled again.
func (s *sessions) endIfRejected(r *http.Request, err error) {
	if err == nil || r.Header.Get("Authorization") != "" || problemOf(err).Status != http.StatusUnauthorized {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byCookie, cookieOf(r))
}

func (s *sessions) end(e exchange) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byCookie, cookieOf(e.r))
	c := cookieFor(e.r)
	c.MaxAge = -1
	http.SetCookie(e.w, c)
}
