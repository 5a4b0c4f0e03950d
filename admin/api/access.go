package api

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// Access lists principals and their permissions.
type Access struct {
	Caller     string      `json:"caller"`
	Complete   bool        `json:"complete" doc:"True if all principals are listed. A caller without the secure permission sees only itself and its groups and roles."`
	Principals []Principal `json:"principals"`

	CallerGrants []Grant `json:"caller_grants,omitempty" doc:"The caller's permissions, including those of its groups and roles."`

	CallerACLs []operate.ACL `json:"caller_acls,omitempty" doc:"The ACLs that apply to the caller on at least one host."`
}

// Principal is a user, a certificate, a token's group or a role.
type Principal struct {
	Name     string   `json:"name"`
	Disabled bool     `json:"disabled,omitempty"`
	Roles    []string `json:"roles,omitempty"`
	Grants   []Grant  `json:"grants,omitempty"`
}

// Grant is a permission on a topic, a group, a transactional ID or the cluster.
type Grant struct {
	Permission string `json:"right"`
	Resource   string `json:"resource"`
	Name       string `json:"name"`
	Prefix     bool   `json:"prefix"`
	Text       string `json:"text" doc:"The permission in the form that grant and revoke accept."`
}

// NewUser is a user to create.
type NewUser struct {
	Name  string   `json:"name"`
	Roles []string `json:"roles,omitempty" maxItems:"32" doc:"Roles to assign, such as role:viewer."`
}

// NewRole is a role to create.
type NewRole struct {
	Name string `json:"name"`
}

// Rotation replaces a user's password.
type Rotation struct {
	KeepOldSeconds uint32 `json:"keep_old_seconds,omitempty" doc:"How long the old password stays valid."`
	Confirmation
}

// Secret is a generated password. It is returned once, because the broker stores only a verifier.
type Secret struct {
	Secret   string `json:"secret,omitempty" doc:"The generated password. It cannot be retrieved again."`
	Executed bool   `json:"executed"`
}

// PrincipalPath names the principal of a route.
type PrincipalPath struct {
	Principal string `path:"principal" doc:"The name with its prefix: user:, cert:, token:, group: or role:."`
}

// PrincipalChange is a set of changes to a principal. They are applied atomically.
type PrincipalChange struct {
	Grant    []string `json:"grant,omitempty" maxItems:"400" doc:"Roles (role:viewer) and permissions (produce on topic:orders.*) to grant."`
	Revoke   []string `json:"revoke,omitempty" maxItems:"400" doc:"Roles and permissions to revoke. The equivalent ACLs are deleted too."`
	Disabled *bool    `json:"disabled,omitempty"`
}

// Deleted is a principal that was deleted, or would be.
type Deleted struct {
	Principal Principal `json:"principal"`
	Executed  bool      `json:"executed"`
}

func (a *API) accessRoutes() {
	route(a, all, operation("GET /access", "getAccess", "List users, roles and permissions"),
		getAccess)
	route(a, all, creation("POST /users", "createUser", "Create a user with a generated password"),
		createUser)
	route(a, all, operation("POST /users/{user}/rotate", "rotateSecret",
		"Generate a new password for a user"), rotateSecret)
	route(a, all, creation("POST /roles", "createRole", "Create a role"), createRole)
	register(a, all, operation("PATCH /principals/{principal}", "alterPrincipal",
		"Grant or revoke permissions and roles, or disable or enable a principal"), alterPrincipal)
	route(a, all, operation("DELETE /principals/{principal}", "deletePrincipal",
		"Delete a principal and its permissions"), deletePrincipal)
	a.aclRoutes()
}

func getAccess(ctx context.Context, c *caller, _ *struct{}) (Access, error) {
	d, err := c.Admin().DescribeAccessWithACLs(ctx)
	if err != nil {
		return Access{}, err
	}
	reported := Access{Caller: d.Caller, Complete: d.Complete, Principals: []Principal{}}
	for _, p := range d.Principals {
		if p.Name != access.Default { // see GET /quotas
			reported.Principals = append(reported.Principals, describePrincipal(&p))
		}
	}
	policy, err := access.NewPolicy(d.Principals)
	if err != nil {
		return Access{}, err
	}
	id := &access.Identity{Name: d.Caller, Groups: d.CallerGroups, Subject: d.CallerSubject}
	for _, acl := range policy.WithACLs(d.ACLs).ACLsOf(id) {
		reported.CallerACLs = append(reported.CallerACLs, operate.ACLOf(acl))
	}
	for _, p := range policy.Sources(id) {
		for _, g := range p.Grants {
			reported.CallerGrants = append(reported.CallerGrants, grantOf(&g))
		}
	}
	return reported, nil
}

func describePrincipal(e *access.Entry) Principal {
	p := Principal{Name: e.Name, Disabled: e.Disabled, Roles: e.Roles}
	for _, g := range e.Grants {
		p.Grants = append(p.Grants, grantOf(&g))
	}
	return p
}

func grantOf(g *access.Grant) Grant {
	return Grant{g.Right.String(), g.Resource.String(), g.Name, g.Prefix, access.GrantText(g)}
}

// findPrincipal serves as the dry run of a change: it fails if the caller lacks permission.
func findPrincipal(ctx context.Context, c *caller, name string) (Principal, error) {
	policy, err := wholePolicy(ctx, c)
	switch {
	case err != nil:
		return Principal{}, err
	case policy.HasOnlyACLs(name):
		return Principal{Name: name}, nil
	case policy.Entry(name) != nil && name != access.Default:
		return describePrincipal(policy.Entry(name)), nil
	}
	return Principal{}, problemf(http.StatusNotFound, "principal %.100q does not exist", name)
}

func createUser(ctx context.Context, c *caller, in *struct{ Body NewUser }) (Secret, error) {
	secret := pulsemq.NewSecret()
	_, err := c.Admin().CreateUser(ctx, in.Body.Name, secret, in.Body.Roles...)
	return Secret{secret, true}, err
}

func rotateSecret(ctx context.Context, c *caller, in *struct {
	User string `path:"user"`
	Body Rotation
}) (Secret, error) {
	if _, err := findPrincipal(ctx, c, access.User+in.User); err != nil || !in.Body.Execute {
		return Secret{}, err
	}
	secret, keep := pulsemq.NewSecret(), time.Duration(in.Body.KeepOldSeconds)*time.Second
	return Secret{secret, true}, c.Admin().RotateSecret(ctx, in.User, secret, keep)
}

func createRole(ctx context.Context, c *caller, in *struct{ Body NewRole }) (Principal, error) {
	name := access.Role + in.Body.Name
	return Principal{Name: name},
		c.Admin().AlterAccess(ctx, pulsemq.AccessChange{Op: proto.AccessOpCreate, Principal: name})
}

func alterPrincipal(ctx context.Context, c *caller, in *struct {
	PrincipalPath
	Body PrincipalChange
}) (*accessChanged, error) {
	revoked, revokeErr := grantChanges(in.Body.Revoke, proto.AccessOpRevoke, proto.AccessOpUnassign)
	granted, grantErr := grantChanges(in.Body.Grant, proto.AccessOpGrant, proto.AccessOpAssign)
	if err := cmp.Or(revokeErr, grantErr); err != nil {
		return nil, err
	}
	changes := append(revoked, granted...)
	switch disabled := in.Body.Disabled; {
	case disabled != nil && *disabled:
		changes = append(changes, pulsemq.AccessChange{Op: proto.AccessOpDisable})
	case disabled != nil:
		changes = append(changes, pulsemq.AccessChange{Op: proto.AccessOpEnable})
	case len(changes) == 0:
		return nil, operate.Inputf("nothing to change: set grant, revoke or disabled")
	}
	for i := range changes {
		changes[i].Principal = in.Principal
	}
	return alterAccess(ctx, c, changes)
}

func grantChanges(texts []string, withPermission, ofRole proto.AccessOp) ([]pulsemq.AccessChange, error) {
	var changes []pulsemq.AccessChange
	for _, text := range texts {
		if access.Kind(text) == access.Role {
			changes = append(changes, pulsemq.AccessChange{Op: ofRole, Role: text})
			continue
		}
		g, err := access.ParseGrant(text)
		if err != nil {
			return nil, operate.Inputf("%w", err)
		}
		changes = append(changes, pulsemq.AccessChange{Op: withPermission, Grant: g})
	}
	return changes, nil
}

func deletePrincipal(ctx context.Context, c *caller, in *struct {
	PrincipalPath
	Execute bool `query:"execute" doc:"Set to true to make the change. The default is a dry run."`
}) (Deleted, error) {
	p, err := findPrincipal(ctx, c, in.Principal)
	if err == nil && in.Execute {
		err = c.Admin().AlterAccess(ctx,
			pulsemq.AccessChange{Op: proto.AccessOpDelete, Principal: p.Name})
	}
	return Deleted{p, in.Execute}, err
}
