package api

import "context"

// Access is who may do what. pulsectl user and pulsectl grant change it.
type Access struct {
	Caller     string      `json:"caller"`
	Complete   bool        `json:"complete" doc:"Else only the caller, its groups and its roles are listed."`
	Principals []Principal `json:"principals"`
}

// Principal is a user, a certificate, a token's group or a role.
type Principal struct {
	Name     string   `json:"name"`
	Disabled bool     `json:"disabled,omitempty"`
	Roles    []string `json:"roles,omitempty"`
	Grants   []Grant  `json:"grants,omitempty"`
}

// Grant is a right on something.
type Grant struct {
	Right    string `json:"right"`
	Resource string `json:"resource"`
	Name     string `json:"name"`
	Prefix   bool   `json:"prefix"`
}

func (a *API) accessRoutes() {
	route(a, all, operation("GET /access", "getAccess", "Users, roles and their rights"), getAccess)
}

func getAccess(ctx context.Context, c *caller, _ *struct{}) (Access, error) {
	d, err := c.Admin().DescribeAccess(ctx)
	if err != nil {
		return Access{}, err
	}
	access := Access{d.Caller, d.Complete, []Principal{}}
	for _, p := range d.Principals {
		one := Principal{Name: p.Name, Disabled: p.Disabled, Roles: p.Roles}
		for _, g := range p.Grants {
			one.Grants = append(one.Grants, Grant{g.Right.String(), g.Resource.String(), g.Name,
				g.Prefix})
		}
		access.Principals = append(access.Principals, one)
	}
	return access, nil
}
