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

// A principal's name includes its kind: user:NAME, cert:NAME, token:NAME, group:NAME, role:NAME.
type (
	// AccessChange is one change to a principal. [proto.AccessOp] lists the operations.
	AccessChange = proto.AccessChange
	// Grant gives permissions on a name, or on all names with a given prefix.
	Grant = proto.AccessGrant
	// Quota limits a principal's use of each broker.
	Quota = proto.AccessQuota
	// Principal describes an identity and its roles, grants and quota.
	Principal = proto.AccessPrincipal
)

// Access describes the client's identity and the permissions of the principals it can see.
type Access struct {
	Caller       string
	CallerGroups []string
	// Complete is true if the caller has the secure permission and Principals lists every
	// principal. Otherwise Principals lists only the caller, its groups and its roles.
	Complete   bool
	Principals []Principal

	// ACLs and the fields after it are not set by [Admin.DescribeAccess].
	ACLs []ACL
	// OnlyOwnACLs is true if the caller may not list all ACLs, and ACLs has those that apply to it.
	OnlyOwnACLs bool
	// CallerSubject is the distinguished name in the caller's certificate, if it has one.
	CallerSubject string
	// Review is set only by [Admin.DescribeAccessForReview].
	Review *proto.AccessReview
}

// NewSecret generates a password from 256 random bits.
func NewSecret() string {
	return proto.SecretPrefix + base64.RawURLEncoding.EncodeToString(random(32))
}

func random(bytes int) []byte {
	b := make([]byte, bytes)
	rand.Read(b)
	return b
}

// AlterAccess applies up to 1,000 changes atomically. It requires the secure permission.
func (a *Admin) AlterAccess(ctx context.Context, changes ...AccessChange) error {
	_, err := a.alterAccess(ctx, changes)
	return err
}

func (a *Admin) alterAccess(ctx context.Context, changes []AccessChange) (firstUser bool, _ error) {
	request := &proto.AlterAccessRequest{Changes: changes, TimeoutMs: timeoutMs(ctx)}
	response, err := askGuarded[proto.AlterAccessResponse](ctx, a, request, &request.MetadataEpoch)
	return err == nil && response.FirstUser, err
}

// CreateUser creates a user with roles such as "role:admin". The password (secret) must have at
// least 20 characters, and only a verifier derived from it is sent to the broker. The result first
// reports whether this is the cluster's first user. Creating the first user turns on authentication
// unless the brokers are configured otherwise.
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

// RotateSecret changes a user's password. The old password stays valid for keepOld, after which the
// connections that used it are closed.
func (a *Admin) RotateSecret(ctx context.Context, name, secret string,
	keepOld time.Duration) error {
	user, old := "user:"+name, &proto.AccessSecret{Salt: random(proto.ScramSaltBytes)}
	if keepOld > 0 { // a login gets one salt, whichever password it uses
		all, err := a.DescribeAccess(ctx)
		if err != nil {
			return err
		}
		for _, p := range all.Principals {
			if p.Name == user && len(p.Secrets) > 0 {
				old = &p.Secrets[0]
			}
		}
	}
	verifier, err := sasl.NextVerifier(secret, old)
	if err != nil {
		return fmt.Errorf("pulsemq: %w", err)
	}
	return a.AlterAccess(ctx, AccessChange{Op: proto.AccessOpSetSecret, Principal: user,
		Secret: verifier, KeepOldMs: uint64(max(0, keepOld.Milliseconds()))})
}

// DescribeAccess lists the principals that the client is allowed to see, sorted by name.
func (a *Admin) DescribeAccess(ctx context.Context) (*Access, error) {
	return a.describeAccess(ctx, proto.DescribeAccessRequest{})
}

// DescribeCaller is like DescribeAccess, but only identifies the client. It also works while the cluster has no controller.
func (a *Admin) DescribeCaller(ctx context.Context) (*Access, error) {
	return a.describeAccess(ctx, proto.DescribeAccessRequest{CallerOnly: true})
}

// DescribeAccessWithACLs is like DescribeAccess, but includes the ACLs that the client is allowed to see.
func (a *Admin) DescribeAccessWithACLs(ctx context.Context) (*Access, error) {
	return a.describeAccess(ctx, proto.DescribeAccessRequest{WithACLs: true})
}

// DescribeAccessWithVerifiers is like DescribeAccessWithACLs, but includes the users' password verifiers,
// for a backup. It requires the secure permission.
func (a *Admin) DescribeAccessWithVerifiers(ctx context.Context) (*Access, error) {
	return a.describeAccess(ctx, proto.DescribeAccessRequest{WithVerifiers: true, WithACLs: true})
}

// DescribeAccessForReview is like DescribeAccessWithACLs, but includes what a tool needs to check changes in
// advance. It also lists all principals to a client that has Describe and DescribeConfigs ACLs on the cluster.
func (a *Admin) DescribeAccessForReview(ctx context.Context) (*Access, error) {
	return a.describeAccess(ctx, proto.DescribeAccessRequest{WithACLs: true, ForReview: true})
}

func (a *Admin) describeAccess(ctx context.Context, request proto.DescribeAccessRequest) (*Access, error) {
	var principals []Principal
	var acls []ACL
	for {
		page, err := ask[proto.DescribeAccessResponse](ctx, a, new(request))
		if err != nil {
			return nil, err
		}
		principals, acls = append(principals, page.Principals...), append(acls, page.ACLs...)
		switch {
		case !page.More || len(page.Principals)+len(page.ACLs) == 0:
			return &Access{Caller: page.Caller, CallerGroups: page.CallerGroups, Complete: page.Complete,
				Principals: principals, ACLs: acls, OnlyOwnACLs: page.OnlyOwnACLs,
				CallerSubject: page.CallerSubject, Review: page.Review}, nil
		case len(page.ACLs) > 0:
			request.After, request.AfterACL = afterAllPrincipals, &acls[len(acls)-1]
		default:
			request.After = principals[len(principals)-1].Name
		}
	}
}
