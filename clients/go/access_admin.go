package pulsemq

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/proto/sasl"
)

// Principals are written with their kind: user:NAME, cert:NAME, token:NAME, group:NAME, role:NAME.
type (
	// AccessChange is one change of a principal; proto.AccessOp lists what there is.
	AccessChange = proto.AccessChange
	// Grant is a right on a name, or on all names that begin with it.
	Grant = proto.AccessGrant
	// Quota is the most that a principal may use of each broker.
	Quota = proto.AccessQuota
	// Principal is one with its roles, grants and quota.
	Principal = proto.AccessPrincipal
)

// Access is who the client is, and what principals may do.
type Access struct {
	Caller       string
	CallerGroups []string
	// Complete says that the caller has the right secure, and Principals are all. Otherwise they
	// are the caller, its groups and its roles.
	Complete   bool
	Principals []Principal
}

// NewSecret makes up a secret of 256 random bits.
func NewSecret() string {
	return proto.SecretPrefix + base64.RawURLEncoding.EncodeToString(random(32))
}

func random(bytes int) []byte {
	b := make([]byte, bytes)
	rand.Read(b)
	return b
}

// AlterAccess makes up to 1,000 changes, all or none. It needs the right secure.
func (a *Admin) AlterAccess(ctx context.Context, changes ...AccessChange) error {
	_, err := a.alterAccess(ctx, changes)
	return err
}

func (a *Admin) alterAccess(ctx context.Context, changes []AccessChange) (firstUser bool, _ error) {
	answer, err := ask[proto.AlterAccessResponse](ctx, a,
		&proto.AlterAccessRequest{Changes: changes, TimeoutMs: timeoutMs(ctx)})
	return err == nil && answer.FirstUser, err
}

// CreateUser makes a user with a secret of at least 20 characters, of which only a verifier is
// sent, and with roles such as "role:admin". first says that it is the cluster's first one, from
// which on brokers require logins unless they are told not to.
func (a *Admin) CreateUser(ctx context.Context, name, secret string, roles ...string) (first bool,
	err error) {
	verifier, err := sasl.Verifier(secret, random(proto.ScramSaltBytes))
	if err != nil {
		return false, fmt.Errorf("pulsemq: %w", err)
	}
	user := "user:" + name
	changes := []AccessChange{{Op: proto.AccessOpCreate, Principal: user},
		{Op: proto.AccessOpSetSecret, Principal: user, Secret: verifier}}
	for _, role := range roles {
		changes = append(changes, AccessChange{Op: proto.AccessOpAssign, Principal: user,
			Role: role})
	}
	return a.alterAccess(ctx, changes)
}

// RotateSecret gives a user a new secret. The one before stays valid for keepOld; then the
// connections that have used it are closed.
func (a *Admin) RotateSecret(ctx context.Context, name, secret string,
	keepOld time.Duration) error {
	user, salt := "user:"+name, random(proto.ScramSaltBytes)
	if keepOld > 0 { // a login is told one salt, whichever secret it has
		all, err := a.DescribeAccess(ctx)
		if err != nil {
			return err
		}
		for _, p := range all.Principals {
			if p.Name == user && len(p.Secrets) > 0 {
				salt = p.Secrets[0].Salt
			}
		}
	}
	verifier, err := sasl.Verifier(secret, salt)
	if err != nil {
		return fmt.Errorf("pulsemq: %w", err)
	}
	return a.AlterAccess(ctx, AccessChange{Op: proto.AccessOpSetSecret, Principal: user,
		Secret: verifier, KeepOldMs: uint64(max(0, keepOld.Milliseconds()))})
}

// DescribeAccess lists the principals that the client may know of, in the order of their names.
func (a *Admin) DescribeAccess(ctx context.Context) (*Access, error) {
	var principals []Principal
	for after := ""; ; after = principals[len(principals)-1].Name {
		page, err := ask[proto.DescribeAccessResponse](ctx, a,
			&proto.DescribeAccessRequest{After: after})
		if err != nil {
			return nil, err
		}
		principals = append(principals, page.Principals...)
		if !page.More || len(page.Principals) == 0 {
			return &Access{page.Caller, page.CallerGroups, page.Complete, principals}, nil
		}
	}
}
