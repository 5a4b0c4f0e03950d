package cluster

import (
	"encoding/hex"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/proto/sasl"
)

func TestAccessWaitsForItsLevelAndIsStored(t *testing.T) {
	m := newTestMetadata(t)
	a := &access.Alteration{By: "x", AtMs: 7, Changes: []proto.AccessChange{{Principal: "role:r"}}}
	if _, _, err := m.PlanAccess(a); err == nil {
		t.Fatal("release 0.1 could not read it")
	}
	m.Apply(&FeatureFinalize{Level: core.LevelCluster})
	planned, _, _ := m.PlanAccess(a)
	stored := AppendCommand(nil, planned)
	if got := hex.EncodeToString(stored); got != "0120"+"0000000178"+"0000000000000007"+
		strings.Repeat("00", 32)+"0000000f"+"010006726f6c653a7200"+"0000000000" {
		t.Errorf("the layout has changed: %s", got)
	}
	read, err := ParseCommand(stored)
	if err != nil {
		t.Fatal(err)
	}
	if !m.Unused() {
		t.Error("new metadata counts as used")
	}
	m.Apply(read)
	if m.Unused() {
		t.Error("the role would be lost by joining a cluster")
	}
	restored := newTestMetadata(t)
	if err := restored.Restore(m.AppendSnapshot(nil)); err != nil ||
		access.Of(restored.View()).Entry("role:r") == nil {
		t.Error("the snapshot lacks the role:", err)
	}
}

// Release 0.2 cannot read a command with a SCRAM-SHA-512 verifier.
func TestExtraVerifiersWaitForTheirLevel(t *testing.T) {
	secret, err := sasl.Verifier("a password that is long enough", []byte("sixteen bytes..."))
	if err != nil {
		t.Fatal(err)
	}
	for level, stored := range map[core.Level]bool{core.LevelWindows: false, core.LevelSafeguards: true} {
		m := newTestMetadata(t)
		m.Apply(&FeatureFinalize{Level: level})
		planned, _, e := m.PlanAccess(&access.Alteration{Changes: []proto.AccessChange{
			{Op: proto.AccessOpCreate, Principal: "user:u"},
			{Op: proto.AccessOpAssign, Principal: "user:u", Role: access.RoleAdmin},
			{Op: proto.AccessOpSetSecret, Principal: "user:u", Secret: secret}}})
		if e != nil {
			t.Fatal(e)
		}
		m.Apply(planned)
		restored := newTestMetadata(t)
		if err := restored.Restore(m.AppendSnapshot(nil)); err != nil {
			t.Fatal(err)
		}
		policy := access.Of(restored.View())
		if got := policy.Entry("user:u").Secrets[0].Verifier(proto.MechanismSCRAM512); (got != nil) != stored {
			t.Errorf("%v: the SCRAM-SHA-512 verifier is %v, want one: %v", level, got, stored)
		}
		page, _ := access.Page(policy.Entries(), access.RoleViewer)
		for _, v := range page[0].Secrets[0].AllVerifiers() {
			if v.StoredKey != nil || v.ServerKey != nil {
				t.Errorf("%v: the keys for %s are shown", level, v.Mechanism)
			}
		}
		_, _, e = m.PlanAccess(&access.Alteration{Changes: []proto.AccessChange{{
			Op: proto.AccessOpSetVerifier, Principal: "user:u", Verifier: &secret.Verifiers[0]}}})
		if (e == nil) != stored {
			t.Errorf("%v: set_verifier returns %v", level, e)
		}
	}
}

// Two nodes each plan to delete one of the last two administrators. Older levels must replay as they always did.
func TestConcurrentChangesLeaveAnAdministrator(t *testing.T) {
	secret, err := sasl.Verifier("a password that is long enough", []byte("sixteen bytes..."))
	if err != nil {
		t.Fatal(err)
	}
	for level, kept := range map[core.Level]bool{core.LevelProgress: false, core.LevelIntegrity: true} {
		m := newTestMetadata(t)
		m.Apply(&FeatureFinalize{Level: level})
		users := []string{"user:a", "user:b"}
		for _, user := range users {
			m.Apply(&AccessAlter{access.Alteration{Changes: []proto.AccessChange{
				{Op: proto.AccessOpCreate, Principal: user},
				{Op: proto.AccessOpAssign, Principal: user, Role: access.RoleAdmin},
				{Op: proto.AccessOpSetSecret, Principal: user, Secret: secret}}}})
		}
		deleteA, deleteB := proto.AccessChange{Op: proto.AccessOpDelete, Principal: users[0]},
			proto.AccessChange{Op: proto.AccessOpDelete, Principal: users[1]}
		plan := func(changes ...proto.AccessChange) (*AccessAlter, *proto.Error) {
			c, _, e := m.PlanAccess(&access.Alteration{SignIn: access.Passwords, Changes: changes})
			return c, e
		}
		if _, e := plan(deleteA, deleteB); e != access.ErrLockout {
			t.Errorf("%v: deleting both returns %v, want the lockout error", level, e)
		}
		first, _ := plan(deleteA)
		second, _ := plan(deleteB)
		for _, planned := range []*AccessAlter{first, second} {
			logged, err := ParseCommand(AppendCommand(nil, planned))
			if err != nil {
				t.Fatal(err)
			}
			m.Apply(logged)
		}
		if p := access.Of(m.View()); p.Entry(users[0]) != nil || p.HasAdministrator() != kept {
			t.Errorf("%v: the principals are %v, want an administrator: %v", level, p.Entries(), kept)
		}
	}
}
