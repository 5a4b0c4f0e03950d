package api

import (
	"context"
	"errors"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/pulsemq/pulsemq/admin/sso"
)

// SignOn tells the console whether to offer single sign-on.
type SignOn struct {
	Enabled bool `json:"enabled"`
}

// SignOnRequest starts a sign-in at the identity provider.
type SignOnRequest struct {
	RedirectURI string `json:"redirect_uri" maxLength:"2048" pattern:"^https?://[^?#]+/console/$" doc:"The console's URL. It must be registered at the identity provider."`
}

// SignOnAttempt is a sign-in that has been started.
type SignOnAttempt struct {
	URL      string `json:"url" doc:"Where to send the browser."`
	State    string `json:"state" doc:"The identity provider includes this value in its redirect."`
	Verifier string `json:"verifier" doc:"The secret needed to finish this sign-in. Keep it in the browser tab."`
}

// SignOnResult is what the browser brings back from the identity provider.
type SignOnResult struct {
	SignOnRequest
	State    string `json:"state" maxLength:"128"`
	Verifier string `json:"verifier" minLength:"43" maxLength:"128"`
	Code     string `json:"code" minLength:"1" maxLength:"8192"`
}

// ssoRoutes need no authentication. The provider redirects to the console's page, which then calls
// the API. So the session's cookie can stay SameSite=Strict, and a proxy can add a path prefix.
func (a *API) ssoRoutes() {
	provider := a.options.SSO
	errOff := problemf(http.StatusNotFound, "single sign-on is off: set oidc.console-client-id")
	huma.Register(a.routes, operation("GET /sso", "getSignOn", "Check whether single sign-on is enabled"),
		func(context.Context, *struct{}) (*response[SignOn], error) {
			return &response[SignOn]{http.StatusOK, SignOn{provider != nil}}, nil
		})

	start := a.signInOperation("POST /sso/attempts", "startSignOn", "Start a sign-in at the identity provider")
	huma.Register(a.routes, start,
		func(_ context.Context, in *struct{ Body SignOnRequest }) (*response[SignOnAttempt], error) {
			if provider == nil {
				return nil, errOff
			}
			url, verifier, state, err := provider.Start(in.Body.RedirectURI)
			if err != nil {
				return nil, signOnProblem(err)
			}
			return &response[SignOnAttempt]{http.StatusOK, SignOnAttempt{url, state, verifier}}, nil
		})

	finish := a.signInOperation("POST /sso/session", "finishSignOn",
		"Finish a sign-in at the identity provider and start a 12-hour browser session")
	huma.Register(a.routes, finish,
		func(ctx context.Context, in *struct{ Body SignOnResult }) (*struct{}, error) {
			if provider == nil {
				return nil, errOff
			}
			if err := a.finishSignOn(ctx, &in.Body); err != nil {
				return nil, problemOf(err)
			}
			return nil, nil
		})
}

func (a *API) finishSignOn(ctx context.Context, r *SignOnResult) error {
	session, err := a.options.SSO.Finish(ctx, r.RedirectURI, r.Verifier, r.State, r.Code)
	if err != nil {
		return signOnProblem(err)
	}
	login, err := Login{signOn: session}.current(ctx)
	if err != nil {
		return err
	}
	err = a.signIn(ctx, login)
	if err != nil && problemOf(err).Status == http.StatusUnauthorized && len(login.Token) <= tokenBytesMax {
		return problemf(http.StatusUnauthorized,
			"the identity provider signed you in, but the broker rejected its token; the audit log has the reason")
	}
	return err
}

func signOnProblem(err error) error {
	if errors.Is(err, sso.ErrUnavailable) {
		return problemf(http.StatusServiceUnavailable, "%v", err)
	}
	return problemf(http.StatusUnauthorized, "%v", err)
}

// current returns the login with a valid token if it came from single sign-on, and otherwise as it
// is.
func (l Login) current(ctx context.Context) (_ Login, err error) {
	if l.signOn == nil {
		return l, nil
	}
	if l.Token, err = l.signOn.Token(ctx); err != nil {
		return Login{}, signOnProblem(err)
	}
	return l, nil
}

// stillSignedIn reports whether a stream's request still has the login that it last had. After
// single sign-on, it follows the session to a renewed token, and passes that to the stream's client.
func (a *API) stillSignedIn(ctx context.Context, last *Login) bool {
	login, _ := a.loginOf(exchangeOf(ctx).r)
	if login.signOn != nil && login.signOn == last.signOn && login != *last {
		c, err := a.callers.acquire(ctx, login)
		if err != nil {
			return !last.expired() // the next call tries again
		}
		c.release()
		*last = login
	}
	return login == *last && !login.expired()
}
