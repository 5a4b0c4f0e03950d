package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/admin/spec"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// MatchUsers makes the cluster's principals, passwords, permissions and quotas match the backup, and deletes the
// others. It doesn't change the caller, an administrator, or the principals in keep. It returns the plan that it
// has carried out.
func (j *Job) MatchUsers(ctx context.Context, keep []string) (UsersSummary, *spec.AccessPlan, error) {
	stored, s, err := j.readUsers()
	if err != nil {
		return s, nil, err
	}
	existing, err := j.existingUsers(ctx)
	if err != nil {
		return s, nil, err
	}
	plan, err := planMatch(stored, existing, keep)
	if err != nil {
		return s, nil, fmt.Errorf("no users were changed to match the backup in %s: %w", j.Dir, err)
	}
	for _, changes := range pulsemq.SplitAccessChanges(plan.Changes) {
		if err := j.alterAccess(ctx, changes); err != nil {
			return s, nil, fmt.Errorf("not all users match the backup (run the restore again): %w", err)
		}
	}
	s.Copied, s.Kept, s.Differing = len(spec.ChangedPrincipals(plan.Changes)), plan.Kept, plan.Held
	return s, plan, nil
}

func planMatch(stored *proto.DescribeAccessResponse, existing *pulsemq.Access, keep []string) (*spec.AccessPlan, error) {
	from, err := spec.PolicyOf(stored.Principals, stored.ACLs)
	if err != nil {
		return nil, err
	}
	to, err := spec.PolicyOf(existing.Principals, existing.ACLs)
	if err != nil {
		return nil, err
	}
	caller := access.Identity{Name: existing.Caller, Groups: existing.CallerGroups, Subject: existing.CallerSubject}
	return spec.AccessCopy{From: from, To: to, Caller: caller, Keep: keep}.Plan(time.Now())
}

// differing lists the existing principals that RestoreUsers leaves different from the backup, except the caller.
func differing(stored *proto.DescribeAccessResponse, existing *pulsemq.Access) []string {
	plan, err := planMatch(stored, existing, nil)
	if err != nil { // MatchUsers would change nothing
		return nil
	}
	exists := map[string]bool{}
	for _, p := range existing.Principals {
		exists[p.Name] = true
	}
	remaining := slices.DeleteFunc(plan.Changes, func(c pulsemq.AccessChange) bool {
		name, _ := access.ChangedPrincipal(&c)
		return c.Op == proto.AccessOpAddACL && c.ACL.Deny || c.Op != proto.AccessOpRemoveACL && !exists[name] // restored
	})
	names := append(spec.ChangedPrincipals(remaining), plan.Held...)
	slices.Sort(names)
	return names
}
