package access

import "slices"

// Anonymous is the Identity.Name of clients that don't authenticate. It has no kind, so no entry can have it.
const Anonymous = "anonymous"

// anonymousUser is Kafka's principal for those clients.
const anonymousUser = User + "ANONYMOUS"

// anonymousBuckets returns the denies for anonymous clients. Allows are left out, because they could only
// add the permission to manage users.
func (s *aclSet) anonymousBuckets() []*aclBucket {
	if s.denies == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Concat(s.of(everyone), s.of(anonymousUser)), func(b *aclBucket) bool { return !b.deny })
}

// AnonymousPermissions returns the permissions of a client that need not authenticate: those of
// Unauthenticated, except what an ACL denies. The identity's name must be Anonymous.
func (p *Policy) AnonymousPermissions(id *Identity) *Permissions {
	return &Permissions{layers: slices.Concat(Unauthenticated.layers, p.Permissions(id).layers)}
}
