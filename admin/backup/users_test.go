package backup

import (
	"fmt"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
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
