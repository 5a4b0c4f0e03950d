package spec

import (
	"bytes"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// passwordChanges lists the changes that give a user exactly the wanted passwords. Both entries must include their
// verifiers. During a rotation, the old password stays valid until its original deadline.
func passwordChanges(has, wanted *access.Entry, now time.Time) (changes []proto.AccessChange) {
	add := func(c proto.AccessChange) {
		c.Principal = wanted.Name
		changes = append(changes, c)
	}
	nowMs := uint64(now.UnixMilli())
	current, old := validPasswords(has, nowMs)
	wantedCurrent, wantedOld := validPasswords(wanted, nowMs)
	switch same := samePassword(current, wantedCurrent); {
	case same && samePassword(old, wantedOld):
	case wantedCurrent == nil:
		for _, v := range current.AllVerifiers() {
			add(proto.AccessChange{Op: proto.AccessOpSetVerifier, Verifier: &proto.AccessVerifier{Mechanism: v.Mechanism}})
		}
	case wantedOld != nil:
		add(proto.AccessChange{Op: proto.AccessOpSetSecret, Secret: wantedOld})
		add(proto.AccessChange{Op: proto.AccessOpSetSecret, Secret: wantedCurrent, KeepOldMs: wantedOld.ExpiresMs - nowMs})
	case same:
		add(proto.AccessChange{Op: proto.AccessOpDropOldSecret})
	default:
		add(proto.AccessChange{Op: proto.AccessOpSetSecret, Secret: wantedCurrent})
	}
	return changes
}

// validPasswords returns a user's password, and the previous one unless it has expired. Either may be nil.
func validPasswords(e *access.Entry, nowMs uint64) (current, old *proto.AccessSecret) {
	if len(e.Secrets) > 0 {
		current = &e.Secrets[0]
	}
	if len(e.Secrets) > 1 && e.Secrets[1].ExpiresMs > nowMs {
		old = &e.Secrets[1]
	}
	return current, old
}

// samePassword compares verifiers, so a password that was set twice differs by its salt.
func samePassword(a, b *proto.AccessSecret) bool {
	if a == nil || b == nil {
		return a == b
	}
	differs := func(v proto.AccessVerifier) bool {
		other := b.Verifier(v.Mechanism)
		return other == nil || v.Iterations != other.Iterations || !bytes.Equal(v.Salt, other.Salt) ||
			!bytes.Equal(v.StoredKey, other.StoredKey) || !bytes.Equal(v.ServerKey, other.ServerKey)
	}
	all := a.AllVerifiers()
	return len(all) == len(b.AllVerifiers()) && !slices.ContainsFunc(all, differs)
}
