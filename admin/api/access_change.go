package api

import (
	"context"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
)

// stillAllowedMax limits the rules in a response's header.
const stillAllowedMax = 5

// accessChanged is the response to a change of grants or ACLs. It has no body, because clients rely on status 204.
type accessChanged struct {
	StillAllowedBy string `header:"Still-Allowed-By" doc:"Up to five other grants and ACLs that still give the removed access, separated by semicolons."`
}

// wholePolicy returns all principals and ACLs. It fails if the caller lacks the secure permission.
func wholePolicy(ctx context.Context, c *caller) (*access.Policy, error) {
	d, err := c.Admin().DescribeAccessWithACLs(ctx)
	if err != nil {
		return nil, err
	}
	if !d.Complete {
		return nil, pulsemq.ErrNotAllowed.Errorf("%s does not have the secure permission on the cluster", d.Caller)
	}
	policy, err := access.NewPolicy(d.Principals)
	if err != nil {
		return nil, err
	}
	return policy.WithACLs(d.ACLs), nil
}

// checkEffects rejects changes if one of them is a lockout, deny or grant that would have no effect.
func checkEffects(ctx context.Context, c *caller, changes []pulsemq.AccessChange) error {
	if !slices.ContainsFunc(changes, access.MayLackEffect) {
		return nil
	}
	policy, err := wholePolicy(ctx, c)
	if err != nil {
		return err
	}
	if err := policy.CheckEffects(changes); err != nil {
		return operate.Inputf("%v", err)
	}
	return nil
}

// alterAccess applies changes, and looks for other rules that give the access that they remove.
func alterAccess(ctx context.Context, c *caller, changes []pulsemq.AccessChange) (*accessChanged, error) {
	if err := checkEffects(ctx, c, changes); err != nil {
		return nil, err
	}
	if err := c.Admin().AlterAccess(ctx, changes...); err != nil || !slices.ContainsFunc(changes, access.RemovesAccess) {
		return new(accessChanged), err
	}
	// The changes have been made, and may have revoked the caller's own permission, so an error is ignored.
	policy, err := wholePolicy(ctx, c)
	var rules []string
	for i := 0; err == nil && i < len(changes) && len(rules) < stillAllowedMax; i++ {
		rules = append(rules, policy.StillAllowing(changes[i])...)
		slices.Sort(rules)
		rules = slices.Compact(rules)
	}
	return &accessChanged{strings.Join(rules[:min(len(rules), stillAllowedMax)], "; ")}, nil
}
