package login

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
)

const (
	// earlyMax is how far the issuer's clock may be ahead of ours.
	earlyMax = 30 * time.Second
	// groupsMax bounds the groups of a token.
	groupsMax = 256
)

// algorithms are asymmetric only: with another, the public key could sign.
var algorithms = []jose.SignatureAlgorithm{jose.RS256, jose.PS256, jose.ES256, jose.EdDSA}

// tokens checks the JSON Web Tokens of one issuer. Nothing in a token says where keys come from.
type tokens struct {
	oidc core.OIDCConfig
	keys *keys
}

func (t *tokens) verify(text string, now time.Time) (*access.Identity, error) {
	token, err := jwt.ParseSigned(text, algorithms)
	if err != nil {
		return nil, errors.New("the token is not a JWT signed with RS256, PS256, ES256 or EdDSA")
	}
	header := token.Headers[0]
	keys := t.keys.find(header.KeyID, now)
	if len(keys) == 0 {
		return nil, errors.New("the token is signed with a key that the issuer is not known to use")
	}
	var registered jwt.Claims
	var claims map[string]any
	switch {
	case !slices.ContainsFunc(keys, func(key jose.JSONWebKey) bool {
		return (key.Algorithm == "" || key.Algorithm == header.Algorithm) &&
			token.Claims(key.Key, &registered, &claims) == nil
	}):
		return nil, errors.New("the token's signature is invalid")
	case registered.Issuer != t.oidc.Issuer:
		return nil, errors.New("the token's iss claim does not match oidc.issuer")
	case !registered.Audience.Contains(t.oidc.Audience):
		return nil, errors.New("the token's aud claim does not contain oidc.audience")
	case !now.Before(registered.Expiry.Time()):
		return nil, errors.New("the token has expired or has no exp claim")
	case registered.NotBefore.Time().After(now.Add(earlyMax)):
		return nil, errors.New("the token is not valid yet")
	}
	return t.identity(claims, registered.Expiry.Time())
}

func (t *tokens) identity(claims map[string]any, expires time.Time) (*access.Identity, error) {
	name, _ := claim(claims, t.oidc.NameClaim).(string)
	id := &access.Identity{Name: access.Token + name, Via: "token", Expires: expires}
	if problem := access.NameProblem(id.Name); problem != "" {
		return nil, fmt.Errorf("the token's %s claim is invalid: %s", t.oidc.NameClaim, problem)
	}
	// Some issuers let people enter any address.
	if verified, said := claims["email_verified"]; t.oidc.NameClaim == "email" && said &&
		verified != true {
		return nil, errors.New("the token's email is not verified")
	}
	value := claim(claims, t.oidc.GroupsClaim)
	groups, several := value.([]any)
	if !several {
		groups = []any{value}
	}
	if len(groups) > groupsMax {
		return nil, fmt.Errorf("the token has %d groups; the limit is %d", len(groups), groupsMax)
	}
	for _, group := range groups {
		if name, _ := group.(string); access.NameProblem(access.Group+name) == "" {
			id.Groups = append(id.Groups, access.Group+name)
		}
	}
	slices.Sort(id.Groups)
	return id, nil
}

// claim finds a value by its name, or else by a path with points.
func claim(claims map[string]any, name string) any {
	if value, ok := claims[name]; ok {
		return value
	}
	first, rest, _ := strings.Cut(name, ".")
	if inner, ok := claims[first].(map[string]any); ok {
		return claim(inner, rest)
	}
	return nil
}
