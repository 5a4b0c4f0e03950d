package login

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
)

const (
	// clockSkewMax is how far the issuer's clock may be ahead of ours.
	clockSkewMax = 30 * time.Second
	// groupsMax bounds the groups of a token.
	groupsMax = 256
)

// algorithms lists only asymmetric algorithms. If a symmetric one were allowed, anyone could forge
// a token by using the issuer's public key as the shared secret.
var algorithms = []jose.SignatureAlgorithm{jose.RS256, jose.RS384, jose.RS512, jose.PS256,
	jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA}

// tokenVerifier verifies one issuer's JSON Web Tokens. A token never determines where keys come
// from.
type tokenVerifier struct {
	oidc core.OIDCConfig
	keys *keyCache

	// prefix is prepended to the names of this issuer's principals. The main issuer (oidc.issuer)
	// has no prefix. Its reserved field lists the other issuers' prefixes, and its principals'
	// names must not start with any of them.
	prefix   string
	reserved []string
}

// verify returns the identity that a token proves. If it rejects a correctly signed token, it still
// returns the principal's name, for the audit log.
func (t *tokenVerifier) verify(token *jwt.JSONWebToken, now time.Time) (id *access.Identity, name string,
	err error) {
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
	case !slices.ContainsFunc(claimValues(claims, t.oidc.AudienceClaim), t.isAudience):
		err = fmt.Errorf("the token's %s claim does not contain oidc.audience", t.oidc.AudienceClaim)
	case !now.Before(times.Expiry.Time()):
		err = invalid("the token has expired or has no exp claim")
	case times.NotBefore.Time().After(now.Add(clockSkewMax)):
		err = errors.New("the token is not valid yet")
	default:
		err = t.checkRequired(claims)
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

func (t *tokenVerifier) isAudience(value any) bool {
	audience, _ := value.(string)
	return core.ListsAudience(t.oidc.Audience, audience)
}

// checkRequired enforces oidc.required-claims.
func (t *tokenVerifier) checkRequired(claims map[string]any) error {
	for pair := range strings.SplitSeq(t.oidc.RequiredClaims, ",") {
		name, want, _ := strings.Cut(strings.TrimSpace(pair), "=")
		matches := func(value any) bool {
			if number, is := value.(float64); is {
				return strconv.FormatFloat(number, 'f', -1, 64) == want
			}
			return value != nil && fmt.Sprint(value) == want
		}
		if name != "" && !slices.ContainsFunc(claimValues(claims, name), matches) {
			return fmt.Errorf("the token's %s claim does not match oidc.required-claims", name)
		}
	}
	return nil
}

// checkReserved rejects a claim that starts with another issuer's prefix. Otherwise, a token from
// the main issuer (oidc.issuer) could impersonate that issuer's principals.
func (t *tokenVerifier) checkReserved(claimName, value string) error {
	for _, prefix := range t.reserved {
		if strings.HasPrefix(value, prefix) {
			return fmt.Errorf("the token's %s claim begins with %q, which is reserved for an issuer in oidc.extra-issuers-file",
				claimName, prefix)
		}
	}
	return nil
}

func (t *tokenVerifier) principal(claims map[string]any) (string, error) {
	name, isString := claim(claims, t.oidc.NameClaim).(string)
	if !isString || name == "" {
		return "", fmt.Errorf("the token's %s claim is missing or is not a string", t.oidc.NameClaim)
	}
	if problem := access.NameProblem(access.Token + t.prefix + name); problem != "" {
		return "", fmt.Errorf("the token's %s claim is invalid: %s", t.oidc.NameClaim, problem)
	}
	// Check email_verified, because some issuers let users enter any email address. Some issuers
	// send this claim as a string instead of a boolean.
	if verified, present := claims["email_verified"]; t.oidc.NameClaim == "email" && present &&
		verified != true && verified != "true" {
		return "", errors.New("the token's email is not verified")
	}
	if err := t.checkReserved(t.oidc.NameClaim, name); err != nil {
		return "", err
	}
	return access.Token + t.prefix + name, nil
}

// groups returns the token's groups as sorted principals.
func (t *tokenVerifier) groups(claims map[string]any) (groups []string, err error) {
	if t.omitsGroups(claims) {
		return nil, fmt.Errorf("the issuer left the %s claim out of the token, because the user is in too many groups: "+
			"send only the groups that are assigned to the application, or use app roles with oidc.groups-claim=roles", t.oidc.GroupsClaim)
	}
	list := claimValues(claims, t.oidc.GroupsClaim)
	if len(list) > groupsMax {
		return nil, fmt.Errorf("the token has %d groups; the limit is %d", len(list), groupsMax)
	}
	for _, group := range list {
		name, _ := group.(string)
		if err := t.checkReserved(t.oidc.GroupsClaim, name); err != nil {
			return nil, err
		}
		if full := access.Group + t.prefix + name; name != "" && access.NameProblem(full) == "" {
			groups = append(groups, full)
		}
	}
	slices.Sort(groups)
	return groups, nil
}

// omitsGroups reports whether a token only says that it has groups, as Entra ID does for a user who is in too many.
// Treating that user as a member of no group would let it escape a group's deny.
func (t *tokenVerifier) omitsGroups(claims map[string]any) bool {
	name := t.oidc.GroupsClaim
	elsewhere, _ := claims["_claim_names"].(map[string]any)
	return claim(claims, name) == nil && (elsewhere[name] != nil || name == "groups" && claims["hasgroups"] != nil)
}

// claimValues returns the elements of a claim that is an array, a list of scopes or a single value.
func claimValues(claims map[string]any, path string) (list []any) {
	switch value := claim(claims, path).(type) {
	case []any:
		return value
	case string:
		if path != "scope" && path != "scp" {
			return []any{value}
		}
		for scope := range strings.FieldsSeq(value) {
			list = append(list, scope)
		}
		return list
	default:
		return []any{value}
	}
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
