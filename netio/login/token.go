package login

import (
	"cmp"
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

// verify returns the identity that a token proves. If it rejects a correctly signed token, it still
// returns the principal's name, for the audit log.
func (t *tokens) verify(text string, now time.Time) (id *access.Identity, name string, err error) {
	token, err := jwt.ParseSigned(text, algorithms)
	if err != nil {
		return nil, "", errors.New("the token is not a JWT signed with RS256, PS256, ES256 or EdDSA")
	}
	header := token.Headers[0]
	signatureErr := t.keys.check(header.KeyID, now, func(key jose.JSONWebKey) bool {
		return (key.Algorithm == "" || key.Algorithm == header.Algorithm) &&
			token.Claims(key.Key) == nil
	})
	if signatureErr != nil && !errors.Is(signatureErr, ErrUnavailable) {
		return nil, "", signatureErr
	}
	var claims map[string]any
	var times struct {
		Expiry    *jwt.NumericDate `json:"exp"`
		NotBefore *jwt.NumericDate `json:"nbf"`
	}
	switch {
	case token.UnsafeClaimsWithoutVerification(&claims, &times) != nil:
		err = errors.New("the token's claims are not a JSON object with numeric exp and nbf values")
	case claims["iss"] != t.oidc.Issuer:
		err = errors.New("the token's iss claim does not match oidc.issuer")
	case !slices.ContainsFunc(values(claim(claims, t.oidc.AudienceClaim)), t.isAudience):
		err = fmt.Errorf("the token's %s claim does not contain oidc.audience", t.oidc.AudienceClaim)
	case !now.Before(times.Expiry.Time()):
		err = errors.New("the token has expired or has no exp claim")
	case times.NotBefore.Time().After(now.Add(earlyMax)):
		err = errors.New("the token is not valid yet")
	}
	if signatureErr != nil { // a token that no key could make valid is not worth retrying
		return nil, "", cmp.Or(err, signatureErr)
	}
	name, nameErr := t.principal(claims)
	if err := cmp.Or(err, nameErr); err != nil {
		return nil, name, err
	}
	groups, err := t.groups(claims)
	if err != nil {
		return nil, name, err
	}
	return &access.Identity{Name: name, Groups: groups, Via: "token", Expires: times.Expiry.Time()},
		name, nil
}

// isAudience reports whether a claim's value is in oidc.audience. It also compares the whole
// setting, because an audience can contain a comma.
func (t *tokens) isAudience(value any) bool {
	for audience := range strings.SplitSeq(t.oidc.Audience, ",") {
		if audience = strings.TrimSpace(audience); audience != "" && value == audience {
			return true
		}
	}
	return value == t.oidc.Audience
}

func (t *tokens) principal(claims map[string]any) (string, error) {
	name, isString := claim(claims, t.oidc.NameClaim).(string)
	if !isString {
		return "", fmt.Errorf("the token's %s claim is missing or is not a string", t.oidc.NameClaim)
	}
	if problem := access.NameProblem(access.Token + name); problem != "" {
		return "", fmt.Errorf("the token's %s claim is invalid: %s", t.oidc.NameClaim, problem)
	}
	// Some issuers let people enter any address, and some send the flag as a string.
	if verified, present := claims["email_verified"]; t.oidc.NameClaim == "email" && present &&
		verified != true && verified != "true" {
		return "", errors.New("the token's email is not verified")
	}
	return access.Token + name, nil
}

// groups returns the token's groups as sorted principals.
func (t *tokens) groups(claims map[string]any) (groups []string, err error) {
	value := claim(claims, t.oidc.GroupsClaim)
	list := values(value)
	if scopes, is := value.(string); is &&
		(t.oidc.GroupsClaim == "scope" || t.oidc.GroupsClaim == "scp") {
		list = nil
		for scope := range strings.FieldsSeq(scopes) {
			list = append(list, scope)
		}
	}
	if len(list) > groupsMax {
		return nil, fmt.Errorf("the token has %d groups; the limit is %d", len(list), groupsMax)
	}
	for _, group := range list {
		if name, _ := group.(string); access.NameProblem(access.Group+name) == "" {
			groups = append(groups, access.Group+name)
		}
	}
	slices.Sort(groups)
	return groups, nil
}

// values returns the elements of a claim that is either an array or a single value.
func values(claim any) []any {
	if list, is := claim.([]any); is {
		return list
	}
	return []any{claim}
}

// claim looks up a value by name or by a dotted path. Names such as kubernetes.io contain dots
// themselves, so each dot is tried as a separator.
func claim(claims map[string]any, path string) any {
	if value, ok := claims[path]; ok {
		return value
	}
	for i := range len(path) {
		if inner, ok := claims[path[:i]].(map[string]any); ok && path[i] == '.' {
			if value := claim(inner, path[i+1:]); value != nil {
				return value
			}
		}
	}
	return nil
}
