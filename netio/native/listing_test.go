package native

import (
	"testing"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

var (
	topicListing = &proto.MetadataRequest{Selection: proto.TopicSelectionAll, Complete: true}
	listings     = []proto.Message{topicListing, &proto.DescribeAccessRequest{}, &proto.DescribeQueueConfigRequest{}}
	secureGrant  = access.Grant{Resource: proto.ResourceCluster, Right: proto.RightSecure}
)

// joinCluster makes the broker one of three nodes, with metadata that the controller confirms.
func (b *bench) joinCluster() {
	b.view.others = []core.Broker{{ID: 2}, {ID: 3}}
	b.shards[0].confirm = func() uint64 { return b.view.epoch }
}

// tickAfter advances the clock, and returns the frames that the next tick sends.
func (b *bench) tickAfter(c *testConn, nanoseconds int64) []frame {
	c.sent = nil
	b.clock.now.Add(nanoseconds)
	b.reactor.Tick()
	return frames(b.t, c.sent)
}

func TestAListingFailsWithoutTheConfirmedEpoch(t *testing.T) {
	for _, listing := range listings {
		b, s, c := loginWith(t, secureGrant)
		b.joinCluster()
		decode(t, b.ask(s, c, 5, listing), proto.NewResponse(listing.Command()))
		b.shards[0].confirm = func() uint64 { return b.view.epoch + 1 }
		if got := b.ask(s, c, 6, listing); len(got) != 0 {
			t.Fatalf("%v got %v from outdated metadata", listing.Command(), got)
		}
		wantError(t, b.tickAfter(c, int64(confirmationWait)), 6, proto.CodeShuttingDown)
		if s.inFlight.count != 0 || s.confirmation != nil {
			t.Fatal("a listing is still pending")
		}
	}
}

func TestAListingWaitsForChangesThatAreBeingApplied(t *testing.T) {
	b, s, c := loginWith(t, secureGrant)
	b.joinCluster()
	demoted, next := *b.view.policy.Entry("user:ada"), *b.view
	demoted.Grants = nil
	var err error
	if next.policy, err = access.NewPolicy([]access.Entry{demoted, {Name: "user:new"}}); err != nil {
		t.Fatal(err)
	}
	next.epoch++
	b.shards[0].confirm = func() uint64 {
		b.views.Publish(&next)
		return next.epoch
	}
	got := append(b.ask(s, c, 5, &proto.DescribeAccessRequest{}), b.tickAfter(c, int64(confirmationWait/2))...)
	if m := decode(t, got, &proto.DescribeAccessResponse{}); m.Complete || len(m.Principals) != 1 {
		t.Fatalf("got %+v, want only the caller, who has lost the secure permission", m)
	}
}

// A confirmation says nothing about changes between its request and a later listing.
func TestLaterListingsShareTheNextConfirmation(t *testing.T) {
	b, s, c := loginWith(t, secureGrant)
	b.joinCluster()
	confirmations := 0
	b.shards[0].confirm = func() uint64 {
		confirmations++
		return b.view.epoch
	}
	for id := range uint64(9) {
		b.receive(s, proto.AppendFrame(nil, 10+id, topicListing))
	}
	got := b.ask(s, c, 5, topicListing)
	if len(got) != 10 || confirmations != 2 {
		t.Fatalf("got %d responses after %d confirmations, want 10 after 2", len(got), confirmations)
	}
	for i := range got {
		decode(t, got[i:i+1], &proto.MetadataResponse{})
	}
}

func TestAnIsolatedNodeListsOnlyIfTheClientAllowsStaleResults(t *testing.T) {
	b := newBench(t, benchOptions{})
	b.joinCluster()
	b.views.SetStale("it cannot reach a controller")
	s, c := b.connect()
	wantError(t, b.ask(s, c, 5, topicListing), 5, proto.CodeShuttingDown)
	decode(t, b.ask(s, c, 6, &proto.MetadataRequest{Selection: proto.TopicSelectionNames}), &proto.MetadataResponse{})

	s, c = b.open()
	b.ask(s, c, 1, &proto.HelloRequest{Magic: proto.Magic, AllowStale: true})
	if m := decode(t, b.ask(s, c, 5, topicListing), &proto.MetadataResponse{}); len(m.Topics) == 0 {
		t.Fatal("the node lists no topics")
	}
}

// Consumers list all topics before they join, and CreateQueue reads its group's settings.
func TestClientsStartWithoutAController(t *testing.T) {
	b := newBench(t, benchOptions{})
	b.joinCluster()
	b.views.SetStale("it cannot reach a controller")
	s, c := b.connect()
	all := &proto.MetadataRequest{Selection: proto.TopicSelectionAll}
	if m := decode(t, b.ask(s, c, 5, all), &proto.MetadataResponse{}); len(m.Topics) == 0 {
		t.Fatal("the node lists no topics")
	}
	decode(t, b.ask(s, c, 6, &proto.DescribeQueueConfigRequest{Group: "jobs"}), &proto.DescribeQueueConfigResponse{})
}
