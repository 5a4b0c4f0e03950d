package kafka

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

var (
	aclSeed = flag.Uint64("acl-seed", 1, "the seed of the first set of ACLs to compare with Kafka")
	aclSets = flag.Uint64("acl-sets", 100, "how many random sets of ACLs to compare with Kafka")
)

// aclNames are the names of topics, groups and transactional IDs. Some are prefixes of others.
var aclNames = []string{"a", "ab", "b"}

const spareTopic = "abc"

// Both brokers get the same random ACLs. They must then list the same ACLs, allow the same requests,
// and delete the same ACLs for a filter.
func TestACLDecisionsMatchKafka(t *testing.T) {
	ours, kafka := startACLBrokers(t)
	probes, outcomes := lines(t, "testdata/acl_probes.txt"), map[string][]string{}
	differences := map[string]int{}
	for seed := *aclSeed; seed < *aclSeed+*aclSets; seed++ {
		random := rand.New(rand.NewPCG(seed, 0))
		acls := randomACLs(random)
		compare := func(probe string, detail any, outcome func(*aclBroker) string) {
			got, want := outcome(ours), outcome(kafka)
			if outcomes[probe] = append(outcomes[probe], want); got == want {
				return
			}
			if differences[probe]++; differences[probe] == 1 {
				t.Errorf("-acl-seed %d: %s with %v\nPulseMQ: %s\nKafka: %s\nACLs:\n%s", seed, probe, detail,
					got, want, aclListing(acls))
			}
		}
		ours.prepare(acls)
		kafka.prepare(acls)
		for _, probe := range probes {
			if strings.HasPrefix(probe, "OffsetForLeaderEpoch") && slices.ContainsFunc(acls, allowsClusterAction) {
				continue // Kafka treats such a client as a broker, and ignores the topic's ACLs
			}
			for _, name := range aclNames {
				names := map[string]string{"Name": name, "Other": oneOf(random, aclNames...), "Spare": spareTopic}
				compare(probe, names, func(b *aclBroker) string { return decision(b.ask(b.app, probe, names)) })
				if !strings.Contains(probe, "$Name") {
					break
				}
			}
		}
		ours.app.Close()
		kafka.app.Close()
		filter := randomFilter(random, oneOf(random, acls...))
		shown, _ := json.Marshal(filter)
		compare("a listing", string(shown), func(b *aclBroker) string { return b.list(filter) })
		compare("a deletion", string(shown), func(b *aclBroker) string { return b.remove(filter) })
		compare("the rest after a deletion", string(shown), func(b *aclBroker) string { return b.remove(everyACL) })
	}
	total := 0
	for probe, all := range outcomes {
		if total += len(all); differences[probe] > 0 {
			t.Logf("%d of %d differ: %s", differences[probe], len(all), probe)
		}
		if *aclSets >= 100 && len(slices.Compact(all)) == 1 {
			t.Errorf("%s tests nothing: Kafka's outcome is always %q", probe, all[0])
		}
	}
	t.Logf("compared %d outcomes", total)
}

func allowsClusterAction(a kmsg.CreateACLsRequestCreation) bool {
	return a.ResourceType == kmsg.ACLResourceTypeCluster && a.PermissionType == kmsg.ACLPermissionTypeAllow &&
		(a.Operation == kmsg.ACLOperationAll || a.Operation == kmsg.ACLOperationClusterAction)
}

func oneOf[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

func randomACLs(random *rand.Rand) []kmsg.CreateACLsRequestCreation {
	acls := make([]kmsg.CreateACLsRequestCreation, 1+random.IntN(40))
	for i := range acls {
		a := &acls[i]
		a.Principal = oneOf(random, "User:app", "User:app", "User:app", "User:*", "User:*", "User:App", "User:CN=app")
		a.Host = oneOf(random, "*", "*", "*", "127.0.0.1", "127.0.0.2")
		a.PermissionType = kmsg.ACLPermissionTypeAllow
		if random.IntN(4) == 0 {
			a.PermissionType = kmsg.ACLPermissionTypeDeny
		}
		a.Operation = kmsg.ACLOperationAll + kmsg.ACLOperation(random.IntN(11)) // up to IdempotentWrite
		if random.IntN(3) == 0 {
			a.Operation = oneOf(random, kmsg.ACLOperationAll, kmsg.ACLOperationRead, kmsg.ACLOperationWrite)
		}
		a.ResourceType = oneOf(random, kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup,
			kmsg.ACLResourceTypeTransactionalId, kmsg.ACLResourceTypeCluster)
		a.ResourcePatternType = oneOf(random, kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLResourcePatternTypePrefixed)
		a.ResourceName = oneOf(random, "*", "*", "a", "a", "ab", "abc", "b", "a*")
		if a.ResourceType == kmsg.ACLResourceTypeCluster {
			a.ResourceName = "kafka-cluster"
		}
	}
	return acls
}

var everyACL = kmsg.DeleteACLsRequestFilter{ResourceType: kmsg.ACLResourceTypeAny,
	ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Operation: kmsg.ACLOperationAny,
	PermissionType: kmsg.ACLPermissionTypeAny}

// randomFilter returns a filter that has some of an ACL's fields.
func randomFilter(random *rand.Rand, a kmsg.CreateACLsRequestCreation) kmsg.DeleteACLsRequestFilter {
	return kmsg.DeleteACLsRequestFilter{
		ResourceType: oneOf(random, everyACL.ResourceType, a.ResourceType),
		ResourceName: oneOf(random, nil, &a.ResourceName, new(spareTopic)),
		ResourcePatternType: oneOf(random, everyACL.ResourcePatternType, kmsg.ACLResourcePatternTypeMatch,
			a.ResourcePatternType),
		Principal:      oneOf(random, nil, &a.Principal),
		Host:           oneOf(random, nil, &a.Host),
		Operation:      oneOf(random, everyACL.Operation, a.Operation),
		PermissionType: oneOf(random, everyACL.PermissionType, a.PermissionType),
	}
}

var (
	// PulseMQ denies DescribeAcls with 54, SECURITY_DISABLED.
	deniedCode = regexp.MustCompile(`ErrorCode":(29|30|31|53|54)\b`)
	anyCode    = regexp.MustCompile(`ErrorCode":[^0]`)
)

func hasCode(response kmsg.Response, code *regexp.Regexp) bool {
	shown, _ := json.Marshal(response)
	return code.Match(shown)
}

// decision reduces a response to the parts that depend on ACLs.
func decision(response kmsg.Response) string {
	if hasCode(response, deniedCode) {
		return "denied"
	}
	var visible []string
	add := func(name string, operations int32) {
		if !strings.HasPrefix(name, "__") { // the brokers have different internal topics
			visible = append(visible, fmt.Sprintf("%s:%b", name, max(operations, 0)))
		}
	}
	switch m := response.(type) {
	case *kmsg.MetadataResponse:
		for _, topic := range m.Topics {
			add(*topic.Topic, topic.AuthorizedOperations)
		}
	case *kmsg.DescribeTopicPartitionsResponse:
		for _, topic := range m.Topics {
			add(*topic.Topic, topic.AuthorizedOperations)
		}
	case *kmsg.ListGroupsResponse:
		for _, g := range m.Groups {
			add(g.Group, 0)
		}
	case *kmsg.ListTransactionsResponse:
		for _, state := range m.TransactionStates {
			add(state.TransactionalID, 0)
		}
	case *kmsg.DescribeGroupsResponse:
		add("group", m.Groups[0].AuthorizedOperations)
	case *kmsg.DescribeClusterResponse:
		add("cluster", m.ClusterAuthorizedOperations)
	}
	slices.Sort(visible)
	return fmt.Sprint("allowed ", visible)
}

// aclBroker has the connections of a super user and of the user app to one broker.
type aclBroker struct {
	t          *testing.T
	admin, app conn
	dialApp    func() conn
	offered    []kmsg.ApiVersionsResponseApiKey // by PulseMQ
}

func startACLBrokers(t *testing.T) (ours, kafka *aclBroker) {
	installed(t)
	b := startGuarded(t)
	password := b.createUser("app")
	login := func(address, user, password string) conn {
		c := dial(t, address)
		c.ask(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
		response := c.ask(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00" + user + "\x00" + password)})
		must(t, kerr.ErrorForCode(response.(*kmsg.SASLAuthenticateResponse).ErrorCode))
		return c
	}
	offered := dial(t, b.kafka).offered()
	ours = &aclBroker{t: t, admin: login(b.kafka, "admin", adminSecret), offered: offered,
		dialApp: func() conn { return login(b.kafka, "app", password) }}
	awaitTransactions(ours.admin)

	port, controller, sasl := freePort(t), freePort(t), net.JoinHostPort("127.0.0.1", freePort(t))
	admin := startKafkaAt(t, port, controller,
		fmt.Sprintf("listeners=PLAINTEXT://127.0.0.1:%s,CONTROLLER://127.0.0.1:%s,SASL_PLAINTEXT://%s", port, controller, sasl),
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users=User:ANONYMOUS", "sasl.enabled.mechanisms=PLAIN",
		fmt.Sprintf("listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_app=%q;", password))
	kafka = &aclBroker{t: t, admin: admin, offered: offered,
		dialApp: func() conn { return login(sasl, "app", password) }}
	for _, b := range []*aclBroker{ours, kafka} {
		for _, name := range aclNames {
			b.ensureTopic(name)
			processtest.Eventually(t, func() bool { // the coordinator starts when a client first looks for it
				return !hasCode(b.admin.ask(&kmsg.FindCoordinatorRequest{CoordinatorKey: name}), anyCode) &&
					!hasCode(b.admin.ask(&kmsg.OffsetFetchRequest{Version: 2, Group: name}), anyCode)
			})
			b.run(`OffsetCommit {"Group":"$Name","Topics":[{"Topic":"$Name","Partitions":[{}]}]}`, name)
			b.run(`InitProducerID {"TransactionalID":"$Name","TransactionTimeoutMillis":60000}`, name)
		}
	}
	return ours, kafka
}

func (b *aclBroker) ask(c conn, request string, names map[string]string) kmsg.Response {
	name, fields, _ := strings.Cut(request, " ")
	m, api := parseRequest(b.t, b.offered, name, fields, names)
	if m.GetVersion() == 0 {
		m.SetVersion(api.MaxVersion)
	}
	return c.ask(m)
}

// run sends a request that must succeed, as the super user.
func (b *aclBroker) run(request, name string) {
	if response := b.ask(b.admin, request, map[string]string{"Name": name}); hasCode(response, anyCode) {
		b.t.Fatalf("%s: %+v", request, response)
	}
}

func (b *aclBroker) ensureTopic(name string) {
	exists := func() bool {
		return !hasCode(b.ask(b.admin, `Metadata {"Topics":[{"Topic":"`+name+`"}]}`, nil), anyCode)
	}
	if !exists() {
		b.run(`CreateTopics {"Topics":[{"Topic":"$Name","NumPartitions":1,"ReplicationFactor":1}]}`, name)
		processtest.Eventually(b.t, exists)
	}
}

// prepare creates ACLs, and waits until the broker lists exactly those. Kafka applies them after it has responded.
func (b *aclBroker) prepare(acls []kmsg.CreateACLsRequestCreation) {
	if response := b.admin.ask(&kmsg.CreateACLsRequest{Version: 3, Creations: acls}); hasCode(response, anyCode) {
		shown, _ := json.Marshal(response)
		b.t.Fatalf("creating these ACLs failed:\n%s\n%s", aclListing(acls), shown)
	}
	processtest.Eventually(b.t, func() bool { return b.list(everyACL) == aclListing(acls) })
	b.ensureTopic(spareTopic)
	b.app = b.dialApp() // PulseMQ disconnects a consumer that loses a permission
}

func (b *aclBroker) list(f kmsg.DeleteACLsRequestFilter) string {
	response := b.admin.ask(&kmsg.DescribeACLsRequest{Version: 3, ResourceType: f.ResourceType,
		ResourceName: f.ResourceName, ResourcePatternType: f.ResourcePatternType, Principal: f.Principal,
		Host: f.Host, Operation: f.Operation, PermissionType: f.PermissionType}).(*kmsg.DescribeACLsResponse)
	must(b.t, kerr.ErrorForCode(response.ErrorCode))
	var all []string
	for _, r := range response.Resources {
		for _, a := range r.ACLs {
			all = append(all, fmt.Sprintln(r.ResourceType, r.ResourcePatternType, r.ResourceName,
				a.PermissionType, a.Operation, a.Principal, a.Host))
		}
	}
	slices.Sort(all)
	return strings.Join(all, "")
}

func (b *aclBroker) remove(f kmsg.DeleteACLsRequestFilter) string {
	result := b.admin.ask(&kmsg.DeleteACLsRequest{Version: 3,
		Filters: []kmsg.DeleteACLsRequestFilter{f}}).(*kmsg.DeleteACLsResponse).Results[0]
	must(b.t, kerr.ErrorForCode(result.ErrorCode))
	var deleted []kmsg.CreateACLsRequestCreation
	for _, a := range result.MatchingACLs {
		must(b.t, kerr.ErrorForCode(a.ErrorCode))
		deleted = append(deleted, kmsg.CreateACLsRequestCreation{ResourceType: a.ResourceType,
			ResourcePatternType: a.ResourcePatternType, ResourceName: a.ResourceName,
			PermissionType: a.PermissionType, Operation: a.Operation, Principal: a.Principal, Host: a.Host})
	}
	return aclListing(deleted)
}

// aclListing returns the text that list must return for a set of ACLs.
func aclListing(acls []kmsg.CreateACLsRequestCreation) string {
	var all []string
	for _, a := range acls {
		all = append(all, fmt.Sprintln(a.ResourceType, a.ResourcePatternType, a.ResourceName,
			a.PermissionType, a.Operation, a.Principal, a.Host))
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), "")
}
