package kafka

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/cluster/access/accesstest"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	passwords "github.com/pulsemq/pulsemq/proto/sasl"
)

// newAdminBench returns a test broker whose client is user:admin. That user has the "secure"
// permission directly, not through a role.
func newAdminBench(t *testing.T, others ...access.Entry) *bench {
	return newACLBench(t, nil, others...)
}

const adminPassword = "a password that is long enough"

// newACLBench is like newAdminBench, but also stores ACLs.
func newACLBench(t testing.TB, acls []access.ACL, others ...access.Entry) *bench {
	secret, err := passwords.Verifier(adminPassword, []byte("sixteen bytes..."))
	if err != nil {
		t.Fatal(err)
	}
	policy, err := access.NewPolicy(append(others, access.Entry{Name: "user:admin",
		Secrets: []proto.AccessSecret{*secret},
		Grants:  []access.Grant{{Resource: proto.ResourceCluster, Right: proto.RightSecure}}}))
	if err != nil {
		t.Fatal(err)
	}
	b := newBenchWith(t, testRequestMemory, policy.WithACLs(acls))
	b.loginAsAdmin()
	return b
}

func (b *bench) loginAsAdmin() {
	b.socket.conn.Login(proto.MechanismPlain, []byte("\x00admin\x00"+adminPassword), func(step netio.LoginStep) {
		if !step.Done {
			b.t.Fatal(step.Err)
		}
	})
	for !b.socket.conn.LoggedIn() {
		runtime.Gosched()
		b.reactor.Turn()
	}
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
	if len(deleted) != 1 || textOf(deleted[0].ErrorMessage) != access.ErrLockout.Text || b.accessChanges() != "" {
		t.Errorf("got %+v and %d changes, want the lockout error and no change", deleted, len(b.seen))
	}
}

func createRequest(texts ...string) *kmsg.CreateACLsRequest {
	m := &kmsg.CreateACLsRequest{Version: 3}
	for _, a := range accesstest.ACLs(texts...) {
		m.Creations = append(m.Creations, kafkaACL(&a))
	}
	return m
}

// locksOut reports whether the metadata rejects an alteration, because it would leave no administrator.
func (b *bench) locksOut(a *access.Alteration) bool {
	_, err := access.Of(b.view).Apply(a)
	return err == access.ErrLockout
}

// accessChanges describes the changes that the metadata has accepted.
func (b *bench) accessChanges() string {
	var texts []string
	for _, q := range b.seen {
		if b.locksOut(q.Body.(*access.Alteration)) {
			continue
		}
		for _, c := range q.Body.(*access.Alteration).Changes {
			texts = append(texts, access.ChangeText(&c))
		}
	}
	return strings.Join(texts, "; ")
}

func TestARejectedDenyAlsoRejectsTheAllows(t *testing.T) {
	const allow = "allow User:a write on topic:t*"
	for _, c := range []struct {
		second, want string
		errors       int
	}{
		{"deny User:a write on topic:t1", "add_acl deny User:a write on topic:t1; add_acl " + allow, 0},
		{"deny a write on topic:t1", "", 2},
		{"deny User:* all on cluster", "", 2}, // locks out the administrator
	} {
		b, errors := newAdminBench(t, access.Entry{Name: "user:a"}), 0
		for _, r := range ask(b, createRequest(allow, c.second), &kmsg.CreateACLsResponse{}).Results {
			if r.ErrorCode != 0 {
				errors++
			}
		}
		if got := b.accessChanges(); got != c.want || errors != c.errors {
			t.Errorf("%+v: got %q and %d errors", c, got, errors)
		}
	}
}

// Tools that copy or reconcile ACLs send all of them in one request.
func TestLargeACLRequests(t *testing.T) {
	var texts []string
	for i := range 1000 {
		texts = append(texts, fmt.Sprintf("allow User:CN=%0200d read on topic:%0100d", i, i))
	}
	create, remove := createRequest(texts...), &kmsg.DeleteACLsRequest{Version: 3}
	for _, a := range create.Creations {
		f := filterFor(&a.Principal)
		f.ResourceName = &a.ResourceName
		remove.Filters = append(remove.Filters, f)
	}
	for _, m := range []kmsg.Request{create, remove} {
		if size := len(request(1, m)); size <= requestBytesMax {
			t.Fatalf("the request has only %d bytes, want more than %d", size, requestBytesMax)
		}
	}
	b := newAdminBench(t)
	b.reactor.Memory.Requests.Max = 16 << 20
	ask(b, create, &kmsg.CreateACLsResponse{})
	if got := strings.Count(b.accessChanges(), "add_acl"); got != len(texts) {
		t.Errorf("%d ACLs were created, want %d", got, len(texts))
	}

	b = newACLBench(t, accesstest.ACLs(texts...))
	b.reactor.Memory.Requests.Max = 16 << 20
	ask(b, remove, &kmsg.DeleteACLsResponse{})
	if got := strings.Count(b.accessChanges(), "remove_acl"); got != len(texts) {
		t.Errorf("%d ACLs were deleted, want %d", got, len(texts))
	}
}

func TestDeletingACLsThatAreStoredAsGrants(t *testing.T) {
	const all, revoked = "produce consume manage", "revoke consume on topic:t; revoke produce on topic:t; revoke manage on topic:t"
	const write = "allow User:a write on topic:t"
	for _, c := range []struct {
		grants        string
		stored        []string
		operation     kmsg.ACLOperation
		matches, want string
	}{
		{all, nil, kmsg.ACLOperationAny, "[ALL]", revoked},
		{"see", nil, kmsg.ACLOperationAny, "[DESCRIBE]", "revoke see on topic:t"},
		{all, nil, kmsg.ACLOperationWrite, "[WRITE]", "revoke produce on topic:t"},
		{all, []string{write}, kmsg.ACLOperationAll, "[ALL]", revoked},
		{all, []string{write}, kmsg.ACLOperationWrite, "[WRITE]", "remove_acl " + write},
		{"produce", []string{write}, kmsg.ACLOperationAny, "[WRITE]", "revoke produce on topic:t; remove_acl " + write},
		{"", []string{"deny User:a read on topic:t", write}, kmsg.ACLOperationAny, "[READ WRITE]",
			"remove_acl " + write + "; remove_acl deny User:a read on topic:t"},
		{"manage", nil, kmsg.ACLOperationDelete, "[DELETE]", "revoke manage on topic:t; add_acl allow User:a create on topic:t; " +
			"add_acl allow User:a alter on topic:t; add_acl allow User:a alter_configs on topic:t"},
	} {
		user := access.Entry{Name: "user:a"}
		for _, permission := range strings.Fields(c.grants) {
			g, _ := access.ParseGrant(permission + " on topic:t")
			user.Grants = append(user.Grants, *g)
		}
		b, m := newAdminBench(t, user), deleteAll(new("User:a"))
		b.view.policy = b.view.policy.WithACLs(accesstest.ACLs(c.stored...))
		f := &m.Filters[0]
		f.Operation, f.ResourceType, f.ResourceName = c.operation, kmsg.ACLResourceTypeTopic, new("t")
		var matches []kmsg.ACLOperation
		for _, a := range ask(b, m, &kmsg.DeleteACLsResponse{}).Results[0].MatchingACLs {
			matches = append(matches, a.Operation)
		}
		if got := b.accessChanges(); got != c.want || fmt.Sprint(matches) != c.matches {
			t.Errorf("%+v: matched %v, and sent %q", c, matches, got)
		}
	}
}

// BenchmarkACLs measures a session's work for one Produce and one Fetch request. The client has one ACL
// for its topic, and the given number for other topics.
func BenchmarkACLs(b *testing.B) {
	for _, api := range []string{"produce", "fetch"} {
		for _, count := range []int{0, 10_000} {
			b.Run(fmt.Sprintf("%s/acls=%d", api, count), func(b *testing.B) {
				acls := []string{"allow User:admin all on topic:orders"}
				for i := range count / 2 {
					acls = append(acls, fmt.Sprint("allow User:admin all on topic:", i, ".*"),
						fmt.Sprint("deny User:* all on topic:", i, ".x"))
				}
				w, batch := newACLBench(b, accesstest.ACLs(acls...)), testBatch(b, string(make([]byte, 1000)))
				write, read := produce(9, -1, batch, 0), fetchFrom(12, 0, 0)
				ask(w, write, kmsg.NewPtrProduceResponse())
				if p := ask(w, read, kmsg.NewPtrFetchResponse()).Topics[0].Partitions[0]; len(p.RecordBatches) != len(batch) {
					b.Fatalf("fetched %d bytes with error %d, want the produced batch", len(p.RecordBatches), p.ErrorCode)
				}
				p := request(1, write)
				if api == "fetch" {
					p = request(1, read)
				}
				w.socket.forgets = true
				b.ReportAllocs()
				for b.Loop() {
					w.receive(p)
					w.run()
					w.seen, w.logs[16] = w.seen[:0], w.logs[16][:1]
				}
				if w.session.ended || w.session.Busy() {
					b.Fatal("a request got no response")
				}
			})
		}
	}
}

func TestADeniedDescribeConfigsNamesItsOperation(t *testing.T) {
	b := newACLBench(t, accesstest.ACLs("allow User:admin read on topic:orders"))
	got := ask(b, &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "orders"}}}, &kmsg.DescribeConfigsResponse{}).Resources[0]
	if text := textOf(got.ErrorMessage); !strings.Contains(text, "DescribeConfigs ACL") {
		t.Errorf("got %q, want the missing ACL", text)
	}
}

func TestDeletingAllKeepsAStoredACLForOneOperation(t *testing.T) {
	b := newACLBench(t, accesstest.ACLs("allow User:a read on group:g"), access.Entry{Name: "user:a", Grants: []access.Grant{
		{Right: proto.RightJoin, Resource: proto.ResourceGroup, Name: "g"},
		{Right: proto.RightManage, Resource: proto.ResourceGroup, Name: "g"}}})
	m := deleteAll(new("User:a"))
	m.Filters[0].Operation = kmsg.ACLOperationAll
	ask(b, m, &kmsg.DeleteACLsResponse{})
	if changes, err := b.view.policy.Expand(b.seen[0].Body.(*access.Alteration)); len(changes) != 2 {
		t.Errorf("got %d changes and %v, want only the two revocations", len(changes), err)
	}
}
