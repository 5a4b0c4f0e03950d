package native

import (
	"testing"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

var missingTopicLookup = &proto.MetadataRequest{Selection: proto.TopicSelectionNames, Names: []string{"missing"}}

func TestADismissedClientStillLearnsOfTheBrokers(t *testing.T) {
	for _, autoCreate := range []bool{false, true} {
		b := newBench(t, benchOptions{settings: func(s *Settings) { s.AutoCreate = autoCreate }})
		b.views.SetAhead(2)
		b.shards[0].leftBehind = true
		s, c := b.connect()
		got := b.ask(s, c, 5, missingTopicLookup)
		m := decode(t, got[:1], &proto.MetadataResponse{})
		if len(m.Brokers) == 0 || m.Topics[0].Error.Code != proto.CodeNotLeader {
			t.Errorf("auto-create %v: got %+v, want the brokers and NOT_LEADER", autoCreate, m)
		}
		wantError(t, got[1:], 0, proto.CodeShuttingDown)
	}
}

func TestAClientWithWorkIsNotDismissed(t *testing.T) {
	for name, begin := range map[string]func(*bench, *session, *testConn){
		"request": func(b *bench, s *session, c *testConn) {
			b.shards[0].mute = true
			b.ask(s, c, 4, &proto.InitProducerRequest{})
		},
		"subscription": func(b *bench, s *session, c *testConn) {
			b.ask(s, c, 4, alphaSubscription)
		},
	} {
		b := newBench(t, benchOptions{})
		s, c := b.connect()
		begin(b, s, c)
		b.views.SetAhead(2)
		if b.ask(s, c, 5, missingTopicLookup); s.state != stateOpen {
			t.Errorf("a connection with a %s was closed", name)
		}
	}
}

// The coordinator aborts a transaction when its connection closes.
func TestAClientWithTransactionsIsNotDismissedByANodeThatIsOnlySlow(t *testing.T) {
	b := newBench(t, benchOptions{})
	b.addTransactionsTopic()
	s, c := b.connect()
	b.ask(s, c, 4, &proto.InitTransactionRequest{Name: "name"})
	b.views.SetAhead(2)
	if b.ask(s, c, 5, missingTopicLookup); s.state != stateOpen {
		t.Fatal("a node that is briefly behind closed the connection")
	}
	b.views.SetStale("its disk is not completing writes")
	if b.ask(s, c, 6, missingTopicLookup); s.state != stateEnded {
		t.Error("a node with a hung disk kept the connection")
	}
}

var alphaSubscription = &proto.SubscribeRequest{CreditBytes: 1 << 20,
	Add: []proto.SubscribePartition{{TopicID: topicA, LeaderEpoch: -1, LastEpoch: -1}}}

// fallBehind returns a connection that may consume, on a node whose disk then hangs.
func fallBehind(t *testing.T, before ...proto.Message) (*bench, *session, *testConn) {
	b, s, c := loginWith(t, access.Grant{Resource: proto.ResourceTopic, Name: "alpha", Right: proto.RightConsume})
	b.joinCluster()
	for _, request := range before {
		b.ask(s, c, 4, request)
	}
	b.views.SetStale("its disk is not completing writes")
	b.views.SetAhead(2)
	return b, s, c
}

func TestAStalePolicyAllowsLookupsButNoReads(t *testing.T) {
	b, s, c := fallBehind(t)
	lookup := &proto.MetadataRequest{Selection: proto.TopicSelectionNames, Names: []string{"alpha"}}
	decode(t, b.ask(s, c, 5, lookup), &proto.MetadataResponse{})
	wantError(t, b.ask(s, c, 6, alphaSubscription)[:1], 6, proto.CodeShuttingDown)
	if s.state != stateEnded {
		t.Fatal("the client was not sent to another node")
	}
}

func TestAStalePolicyEndsSubscriptions(t *testing.T) {
	b, s, c := fallBehind(t, alphaSubscription)
	if len(s.subscriptions) != 1 {
		t.Fatal("the subscription was not opened")
	}
	wantError(t, b.tickAfter(c, 5e8), 0, proto.CodeShuttingDown)
}

func TestAStalePolicyHidesPrincipalsFromClientsThatAllowStaleResults(t *testing.T) {
	b, s, c := fallBehind(t)
	s.allowsStale = true
	wantError(t, b.ask(s, c, 5, &proto.DescribeAccessRequest{})[:1], 5, proto.CodeShuttingDown)
}
