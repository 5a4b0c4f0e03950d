package kafka

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	passwords "github.com/pulsemq/pulsemq/proto/sasl"
)

// newAdminBench returns a test broker whose client is user:admin. That user has the "secure"
// permission directly, not through a role.
func newAdminBench(t *testing.T, others ...access.Entry) *bench {
	const password = "a password that is long enough"
	secret, err := passwords.Verifier(password, []byte("sixteen bytes..."))
	if err != nil {
		t.Fatal(err)
	}
	policy, err := access.NewPolicy(append(others, access.Entry{Name: "user:admin",
		Secrets: []proto.AccessSecret{*secret},
		Grants:  []access.Grant{{Resource: proto.ResourceCluster, Right: proto.RightSecure}}}))
	if err != nil {
		t.Fatal(err)
	}
	b := newBenchWith(t, testRequestMemory, policy)
	b.socket.conn.Login(proto.MechanismPlain, []byte("\x00admin\x00"+password), func(step netio.LoginStep) {
		if !step.Done {
			t.Fatal(step.Err)
		}
	})
	for !b.socket.conn.LoggedIn() {
		runtime.Gosched()
		b.reactor.Turn()
	}
	return b
}

// filterFor matches all ACLs of a principal, or of all principals if it is nil.
func filterFor(principal *string) kmsg.DeleteACLsRequestFilter {
	return kmsg.DeleteACLsRequestFilter{Principal: principal, ResourceType: kmsg.ACLResourceTypeAny,
		ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Operation: kmsg.ACLOperationAny,
		PermissionType: kmsg.ACLPermissionTypeAny}
}

func deleteAll(principal *string) *kmsg.DeleteACLsRequest {
	return &kmsg.DeleteACLsRequest{Version: 3, Filters: []kmsg.DeleteACLsRequestFilter{filterFor(principal)}}
}

func TestMatchingACLsStayWithinTheMemoryLimit(t *testing.T) {
	users := make([]access.Entry, 4)
	for i := range users {
		users[i].Name = fmt.Sprint("user:u", i)
		for topic := range 1000 {
			users[i].Grants = append(users[i].Grants,
				access.Grant{Right: proto.RightProduce, Name: fmt.Sprint(topic)})
		}
	}
	checkMemory(t, newAdminBench(t, users...), "one user's ACLs", request(1, deleteAll(new("User:u0"))))

	b := newAdminBench(t, users...)
	deleted := ask(b, deleteAll(nil), &kmsg.DeleteACLsResponse{}).Results[0]
	if code(deleted.ErrorCode) != codeInvalidRequest || len(b.seen) > 0 {
		t.Errorf("deleting too many ACLs: error %d and %d changes, want an error and no change",
			deleted.ErrorCode, len(b.seen))
	}
	listed := ask(b, &kmsg.DescribeACLsRequest{Version: 3, ResourceType: kmsg.ACLResourceTypeAny,
		ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Operation: kmsg.ACLOperationAny,
		PermissionType: kmsg.ACLPermissionTypeAny}, &kmsg.DescribeACLsResponse{})
	if code(listed.ErrorCode) != codeInvalidRequest || len(listed.Resources) > 0 {
		t.Errorf("listing too many ACLs: error %d and %d resources, want only an error",
			listed.ErrorCode, len(listed.Resources))
	}
}

func TestDeleteACLsKeepsTheLastAdministrator(t *testing.T) {
	b := newAdminBench(t)
	deleted := ask(b, deleteAll(nil), &kmsg.DeleteACLsResponse{}).Results[0].MatchingACLs
	if len(deleted) != 1 || textOf(deleted[0].ErrorMessage) != errLockout.Text || len(b.seen) > 0 {
		t.Errorf("got %+v and %d changes, want the lockout error and no change", deleted, len(b.seen))
	}
}
