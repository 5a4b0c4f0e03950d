package kafka

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/pulsemq/pulsemq/cluster/access/accesstest"
)

// parseACL reads "PRINCIPAL OPERATION TYPE NAME", where a name that ends in + is a prefix.
func parseACL(t *testing.T, text string) kmsg.CreateACLsRequestCreation {
	words := strings.Fields(text)
	a := kmsg.CreateACLsRequestCreation{Principal: words[0], Host: "*",
		PermissionType: kmsg.ACLPermissionTypeAllow, ResourceName: strings.TrimSuffix(words[3], "+"),
		ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral}
	if a.ResourceName != words[3] {
		a.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
	}
	must(t, a.Operation.UnmarshalText([]byte(words[1])))
	must(t, a.ResourceType.UnmarshalText([]byte(words[2])))
	return a
}

// creationOf converts an ACL in the form of accesstest.ACLs.
func creationOf(text string) kmsg.CreateACLsRequestCreation {
	given := accesstest.ACLs(text)[0]
	a := kmsg.CreateACLsRequestCreation{Principal: given.Principal, Host: given.Host, ResourceName: given.Name,
		ResourceType: kmsg.ACLResourceType(given.Resource), Operation: kmsg.ACLOperation(given.Operation),
		ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, PermissionType: kmsg.ACLPermissionTypeAllow}
	if given.Prefix {
		a.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
	}
	if given.Deny {
		a.PermissionType = kmsg.ACLPermissionTypeDeny
	}
	return a
}

// createACLs returns the error messages.
func createACLs(t *testing.T, c *kgo.Client, acls ...kmsg.CreateACLsRequestCreation) string {
	response, err := (&kmsg.CreateACLsRequest{Creations: acls}).RequestWith(within(t), c)
	if err != nil {
		return err.Error()
	}
	var messages []string
	for _, r := range response.Results {
		if r.ErrorCode != 0 {
			messages = append(messages, *r.ErrorMessage)
		}
	}
	return strings.Join(messages, "\n")
}

func TestACLsAndUsers(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	t.Run("ACLs", s.testACLs)
	t.Run("users", s.testSCRAMUsers)
}

func (s *secured) testACLs(t *testing.T) {
	admin := newClient(t, s.broker)
	createTopic(t, admin, "orders", 1)
	create := func(c *kgo.Client, texts ...string) string {
		var acls []kmsg.CreateACLsRequestCreation
		for _, text := range texts {
			acls = append(acls, parseACL(t, text))
		}
		return createACLs(t, c, acls...)
	}
	list := func(principal string, topic *string) (acls []string) {
		response, err := (&kmsg.DescribeACLsRequest{Principal: &principal, ResourceName: topic,
			ResourceType: kmsg.ACLResourceTypeAny, Operation: kmsg.ACLOperationAny,
			ResourcePatternType: kmsg.ACLResourcePatternTypeMatch,
			PermissionType:      kmsg.ACLPermissionTypeAny}).RequestWith(within(t), admin)
		must(t, err)
		must(t, kerr.ErrorForCode(response.ErrorCode))
		for _, r := range response.Resources {
			for _, a := range r.ACLs {
				acls = append(acls, fmt.Sprint(a.Operation, ":", r.ResourceName))
			}
		}
		return acls
	}
	expect := func(got any, want string) {
		t.Helper()
		if fmt.Sprint(got) != want {
			t.Errorf("got  %v\nwant %s", got, want)
		}
	}

	expect(create(admin, "User:app write topic orders", "User:app read topic ord+",
		"User:app read group *", "User:app write topic orders"), "")
	app := s.as(s.login("app", s.secret)...)
	consume(t, newMember(t, app, "app"), spread(t, app, "orders", "a")...)
	expect(list("User:app", nil), "[READ:ord WRITE:orders READ:*]")
	expect(list("User:app", new("ordinary")), "[READ:ord READ:*]")

	transactional := func(id string) *kgo.Client { return newTransactional(t, app, id) }
	if _, _, err := transactional("app-1").ProducerID(within(t)); !errors.Is(err, kerr.TransactionalIDAuthorizationFailed) {
		t.Errorf("a transactional ID without an ACL: %v", err)
	}
	expect(create(admin, "User:app write transactional_id app-+"), "")
	expect(list("User:app", new("app-1")), "[READ:* WRITE:app-]")
	producer := transactional("app-1")
	must(t, producer.BeginTransaction())
	must(t, producer.ProduceSync(within(t), &kgo.Record{Topic: "orders"}).FirstErr())
	must(t, producer.EndTransaction(within(t), kgo.TryCommit))

	// Terraform creates a new user's ACLs in parallel.
	var wait sync.WaitGroup
	for _, topic := range []string{"a", "b", "c", "d"} {
		c := newClient(t, s.broker)
		wait.Go(func() { expect(create(c, "User:new write topic "+topic), "") })
	}
	wait.Wait()
	expect(len(list("User:new", nil)), "4")
	expect(create(admin, "Cert:shop all topic t"), "")
	expect(list("Cert:shop", nil), "[ALL:t]")

	// kafka-acls.sh --producer --idempotent
	expect(create(admin, "User:shop write topic t", "User:shop describe topic t",
		"User:shop create topic t", "User:shop idempotent_write cluster kafka-cluster"), "")
	expect(list("User:shop", nil), "[WRITE:t CREATE:t DESCRIBE:t IDEMPOTENT_WRITE:kafka-cluster]")

	for want, text := range map[string]string{"must have a type": "app read topic t", "one operation": "User:app any topic t",
		"resource type": "User:app read any t", "kafka-cluster": "User:app alter cluster c"} {
		if got := create(admin, text); !strings.Contains(got, want) {
			t.Errorf("the error is %q, want one that says %s", got, want)
		}
	}
	var many []string
	for i := range 2500 {
		many = append(many, fmt.Sprint("User:CN=many,O=x read topic t", i))
	}
	expect(create(admin, many...), "")
	expect(len(list("User:CN=many,O=x", nil)), "2500")

	filter := kmsg.DeleteACLsRequestFilter{Principal: new("User:app"),
		ResourceType: kmsg.ACLResourceTypeTopic, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationWrite, PermissionType: kmsg.ACLPermissionTypeAny}
	deleted, err := (&kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{filter, filter}}).
		RequestWith(within(t), admin)
	must(t, err)
	must(t, kerr.ErrorForCode(deleted.Results[0].MatchingACLs[0].ErrorCode))
	expect(list("User:app", nil), "[READ:ord READ:* WRITE:app-]")
	err = newClient(t, app).ProduceSync(within(t), &kgo.Record{Topic: "orders"}).FirstErr()
	if err == nil {
		t.Error("the user can produce after its ACL was deleted")
	}
}

func (s *secured) testSCRAMUsers(t *testing.T) {
	admin := newClient(t, s.broker)
	const sha256Number, sha512Number = 1, 2
	upsert := func(mechanism int8, password string, iterations int) kmsg.AlterUserSCRAMCredentialsRequest {
		hash, salt := sha256.New, []byte("a salt of another length")
		if mechanism == sha512Number {
			hash = sha512.New
		}
		salted, err := pbkdf2.Key(hash, password, salt, iterations, hash().Size())
		must(t, err)
		return kmsg.AlterUserSCRAMCredentialsRequest{
			Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{Name: "alice", Salt: salt,
				Mechanism: mechanism, Iterations: int32(iterations), SaltedPassword: salted}}}
	}
	remove := func(user string, mechanisms ...int8) (m kmsg.AlterUserSCRAMCredentialsRequest) {
		for _, mechanism := range mechanisms {
			m.Deletions = append(m.Deletions,
				kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: user, Mechanism: mechanism})
		}
		return m
	}
	alter := func(m kmsg.AlterUserSCRAMCredentialsRequest, want error) {
		t.Helper()
		response, err := m.RequestWith(within(t), admin)
		must(t, err)
		if got := kerr.ErrorForCode(response.Results[0].ErrorCode); got != want {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
	expect := func(password, want string) {
		t.Helper()
		auth, works := scram.Auth{User: "alice", Pass: password}, ""
		for _, m := range []sasl.Mechanism{auth.AsSha256Mechanism(), auth.AsSha512Mechanism(),
			plain.Auth{User: "alice", Pass: password}.AsMechanism()} {
			if newClient(t, s.as(kgo.DialTLSConfig(s.tls), kgo.SASL(m))).Ping(within(t)) == nil {
				works += " " + m.Name()
			}
		}
		if works != want {
			t.Errorf("the password %q works with%s, want%s", password, works, want)
		}
	}
	const all = " SCRAM-SHA-256 SCRAM-SHA-512 PLAIN"

	alter(upsert(sha512Number, "secret", 1000), kerr.UnacceptableCredential)
	alter(upsert(sha512Number, "secret", 8192), nil)
	expect("secret", " SCRAM-SHA-512 PLAIN")
	alter(upsert(sha256Number, "secret", 4096), nil)
	expect("secret", all)

	file := filepath.Join(t.TempDir(), "password")
	s.pulsectl("", "user", "rotate", "alice", "--keep-old", "1h", "--save", file)
	expect("secret", all)
	expect(lines(t, file)[0], all)

	alter(remove("alice", sha256Number), nil)
	alter(remove("alice", sha256Number), kerr.ResourceNotFound)
	alter(remove("ops", sha256Number, sha512Number), kerr.InvalidRequest)
	described, err := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest().RequestWith(within(t), admin)
	must(t, err)
	var got []string
	for _, r := range described.Results {
		for _, c := range r.CredentialInfos {
			got = append(got, fmt.Sprint(r.User, ":", c.Mechanism, ":", c.Iterations))
		}
	}
	if want := "[alice:2:8192 app:1:4096 app:2:4096 ops:1:4096 ops:2:4096]"; fmt.Sprint(got) != want {
		t.Errorf("the credentials are %v, want %s", got, want)
	}

	// Administrators who change their own password get the response before they are disconnected.
	own := upsert(sha256Number, "secret", 4096)
	own.Upsertions[0].Name = "ops"
	alter(own, nil)
}
