package backup

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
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

func TestARestoreIsRejectedIfTheClusterWouldDropVerifiers(t *testing.T) {
	secret, err := sasl.Verifier("the password of this user", []byte("sixteen bytes..."))
	if err != nil {
		t.Fatal(err)
	}
	check := func(level core.Level) error {
		user := pulsemq.Principal{Name: "user:ops", Secrets: []proto.AccessSecret{*secret}}
		return checkLevel(planUsers([]pulsemq.Principal{user}, time.Unix(0, 0)),
			func() (core.Level, error) { return level, nil })
	}
	if err := check(core.LevelCluster); !strings.Contains(fmt.Sprint(err), "upgrade finalize") {
		t.Errorf("at level %d: got %v, want advice to finalize the upgrade", core.LevelCluster, err)
	}
	if err := check(core.LevelSafeguards); err != nil {
		t.Errorf("at level %d: %v", core.LevelSafeguards, err)
	}
	secret.Verifiers = nil // as in a backup of a cluster below that level
	if err := check(core.LevelCluster); err != nil {
		t.Errorf("with only SCRAM-SHA-256: %v", err)
	}
}

func TestTransactionGrantsAreRestoredOnlyAtTheirFeatureLevel(t *testing.T) {
	grant := proto.AccessGrant{Right: proto.RightProduce, Resource: proto.ResourceTransaction, Name: "billing"}
	plan := planUsers([]pulsemq.Principal{{Name: "role:billing", Grants: []proto.AccessGrant{grant}}}, time.Unix(0, 0))
	for level, allowed := range map[core.Level]bool{core.LevelSafeguards: false, core.LevelTransactions: true} {
		if err := checkLevel(plan, func() (core.Level, error) { return level, nil }); (err == nil) != allowed {
			t.Errorf("at level %d: got %v, want success to be %v", level, err, allowed)
		}
	}
}
