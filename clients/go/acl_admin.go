package pulsemq

import (
	"context"

	"github.com/pulsemq/pulsemq/proto"
)

// ACL allows or denies an operation, as in Kafka. A deny overrides grants and other ACLs.
type ACL = proto.AccessACL

const (
	accessChangesMax = 1_000
	// aclTextBytesMax keeps a request well below the size limit of a metadata change.
	aclTextBytesMax = 256 << 10
	// afterAllPrincipals sorts after the name of every principal.
	afterAllPrincipals = "~"
)

// ACLs lists all stored ACLs. It requires the secure permission, or an ACL that allows describing
// the cluster.
func (a *Admin) ACLs(ctx context.Context) ([]ACL, error) {
	all, err := a.describeAccess(ctx, proto.DescribeAccessRequest{After: afterAllPrincipals, WithACLs: true})
	if err != nil {
		return nil, err
	}
	if all.OnlyOwnACLs {
		return nil, ErrNotAllowed.Errorf(
			"%s can't list ACLs: that needs the secure permission, or a Describe ACL on the cluster", all.Caller)
	}
	return all.ACLs, nil
}

// CreateACLs stores the ACLs that don't exist yet. It requires the secure permission. If they need
// several requests, denies are stored first, so a call that fails partway
// never leaves an allow without its exceptions.
func (a *Admin) CreateACLs(ctx context.Context, acls ...ACL) error {
	return a.alterACLs(ctx, proto.AccessOpAddACL, acls)
}

// DeleteACLs deletes the ACLs that match exactly, and ignores those that don't exist. It requires
// the secure permission. If they need several requests, denies are deleted last.
func (a *Admin) DeleteACLs(ctx context.Context, acls ...ACL) error {
	return a.alterACLs(ctx, proto.AccessOpRemoveACL, acls)
}

func (a *Admin) alterACLs(ctx context.Context, op proto.AccessOp, acls []ACL) error {
	var narrowing, widening []AccessChange
	for _, acl := range acls {
		if c := (AccessChange{Op: op, ACL: &acl}); acl.Deny == (op == proto.AccessOpAddACL) {
			narrowing = append(narrowing, c)
		} else {
			widening = append(widening, c)
		}
	}
	for _, changes := range SplitAccessChanges(append(narrowing, widening...)) {
		if err := a.AlterAccess(ctx, changes...); err != nil {
			return err
		}
	}
	return nil
}

// SplitAccessChanges splits changes into batches for [Admin.AlterAccess], in order. A batch has up to
// 1,000 changes, or fewer if its ACLs have very long names. Consecutive removals of one principal's roles stay together,
// because it could gain access after losing only the role that has a deny.
func SplitAccessChanges(changes []AccessChange) (batches [][]AccessChange) {
	first, bytes := 0, 0
	for i, c := range changes {
		if c.ACL != nil {
			bytes += len(c.ACL.Principal) + len(c.ACL.Host) + len(c.ACL.Name)
		}
		if next := i + 1; next == len(changes) || next-first == accessChangesMax || bytes >= aclTextBytesMax {
			end := splitPoint(changes, first, next)
			batches, first, bytes = append(batches, changes[first:end:end]), end, 0
		}
	}
	return batches
}

// splitPoint returns the highest index in (first, limit] at which a batch can end without separating the removals of
// one principal's roles, or limit if there is none.
func splitPoint(changes []AccessChange, first, limit int) int {
	for end := limit; end > first && limit < len(changes); end-- {
		last, next := changes[end-1], changes[end]
		if last.Op != proto.AccessOpUnassign || next.Op != proto.AccessOpUnassign || last.Principal != next.Principal {
			return end
		}
	}
	return limit
}
