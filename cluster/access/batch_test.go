package access

import (
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

func allowOf(principal, topic string) *ACL {
	return &ACL{Principal: principal, Host: Wildcard, Resource: proto.ACLResourceTopic, Name: topic, Operation: proto.ACLOperationRead}
}

func applyInBatch(t *testing.T, p *Policy, changes ...proto.AccessChange) *Policy {
	next, err := p.Apply(&Alteration{Changes: changes, InBatch: true})
	if err != nil {
		t.Fatal(err)
	}
	return next
}

func TestDeletionsVisitEachACLOnce(t *testing.T) {
	var allows []ACL
	for i := range 1000 {
		allows = append(allows, *allowOf("Role:r", fmt.Sprint("t", i)))
	}
	d := Empty.WithACLs(allows).newDraft(new(Alteration))
	d.removeAllows("role:r")
	// These entries bypass the index, so only a second visit would change them.
	stored, pending := allows[0], *allowOf("Role:r", "pending")
	d.wanted[stored], d.wanted[pending] = true, true
	if d.removeAllows("role:r"); !d.wanted[stored] || !d.wanted[pending] {
		t.Error("a deletion has scanned all stored or pending ACLs")
	}
}

func TestABatchOfDeletionsEqualsSingleChanges(t *testing.T) {
	create := proto.AccessChange{Op: proto.AccessOpCreate, Principal: "role:r"}
	remove := proto.AccessChange{Op: proto.AccessOpDelete, Principal: "role:r"}
	allow := func(principal, topic string) proto.AccessChange {
		return proto.AccessChange{Op: proto.AccessOpAddACL, ACL: allowOf(principal, topic)}
	}
	assign := func(principal string) proto.AccessChange {
		return proto.AccessChange{Op: proto.AccessOpAssign, Principal: principal, Role: "role:r"}
	}
	before := applyInBatch(t, Empty, create, allow("Role:r", "stored"), assign("token:stored"))
	changes := []proto.AccessChange{allow("Role:other", "a"), allow("Role:r", "a"), assign("token:a"), remove,
		create, allow("Role:r", "stored"), assign("token:b"), assign("token:gone"), {Op: proto.AccessOpDelete, Principal: "token:gone"},
		remove, create, allow("Role:r", "kept"), assign("token:kept")}
	single := before
	for i := range changes {
		single = applyInBatch(t, single, changes[i])
		if batched := applyInBatch(t, before, changes[:i+1]...); string(batched.Append(nil)) != string(single.Append(nil)) {
			t.Errorf("the first %d changes have another result in a batch", i+1)
		}
	}
}
