package backup

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/proto/sasl"
)

func TestManyUsersAreRestoredInAnOrderThatTheBrokerAccepts(t *testing.T) {
	var principals []pulsemq.Principal
	for i := range 700 {
		principals = append(principals,
			pulsemq.Principal{Name: fmt.Sprint("user:a", i), Roles: []string{"role:wide"}})
	}
	wide := pulsemq.Principal{Name: "role:wide"}
	for i := range 1000 {
		wide.Grants = append(wide.Grants, pulsemq.Grant{Right: proto.RightConsume, Name: fmt.Sprint("t", i)})
	}
	principals = append(principals, pulsemq.Principal{Name: "user:z", Roles: []string{access.RoleAdmin}}, wide)

	policy := access.Empty
	for i, changes := range planUsers(principals, time.Unix(0, 0)) {
		var err *proto.Error
		if policy, err = policy.Apply(&access.Alteration{Changes: changes}); err != nil {
			t.Fatalf("request %d: %v", i, err)
		}
	}
	if got := len(policy.Entries()) - len(access.Empty.Entries()); got != len(principals) ||
		len(policy.Entry(wide.Name).Grants) != len(wide.Grants) {
		t.Errorf("%d of %d principals were restored, or the role lost grants", got, len(principals))
	}
}

func TestEveryVerifierAndQuotaIsRestored(t *testing.T) {
	secret := func(password string) *proto.AccessSecret {
		s, err := sasl.Verifier(password, []byte("sixteen bytes..."))
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	key := bytes.Repeat([]byte{1}, 64)
	original, err := access.Empty.Apply(&access.Alteration{Changes: []proto.AccessChange{
		{Op: proto.AccessOpCreate, Principal: "user:ops"},
		{Op: proto.AccessOpAssign, Principal: "user:ops", Role: access.RoleAdmin},
		{Op: proto.AccessOpSetSecret, Principal: "user:ops", Secret: secret("the old password of this user")},
		{Op: proto.AccessOpSetSecret, Principal: "user:ops", Secret: secret("the new password of this user"),
			KeepOldMs: 1000},
		// Kafka's tools can create a user that has only SCRAM-SHA-512.
		{Op: proto.AccessOpCreate, Principal: "user:kafka"},
		{Op: proto.AccessOpSetVerifier, Principal: "user:kafka", Verifier: &proto.AccessVerifier{
			Mechanism: proto.MechanismSCRAM512, Iterations: 8192, Salt: []byte("salt"), StoredKey: key,
			ServerKey: key}},
		{Op: proto.AccessOpSetQuota, Principal: access.Default, Quota: &proto.AccessQuota{Topics: 7}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	encode := func(p *access.Policy) []byte {
		var all proto.DescribeAccessResponse
		for _, e := range p.Entries() {
			if !access.BuiltIn(e.Name) {
				all.Principals = append(all.Principals, *e)
			}
		}
		return all.AppendTo(nil)
	}
	var stored proto.DescribeAccessResponse
	if err := stored.Decode(encode(original)); err != nil {
		t.Fatal(err)
	}
	restored := access.Empty
	for _, changes := range planUsers(stored.Principals, time.Unix(0, 0)) {
		if restored, err = restored.Apply(&access.Alteration{Changes: changes}); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := encode(restored), encode(original); !bytes.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
