package native

import (
	"testing"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

var (
	reviewRequest = &proto.DescribeAccessRequest{WithACLs: true, ForReview: true}
	secureGrant   = access.Grant{Resource: proto.ResourceCluster, Right: proto.RightSecure}
)

func TestAReviewNeedsTheConfirmedEpoch(t *testing.T) {
	b, s, c := loginWith(t, secureGrant)
	b.shards[0].confirm = func() uint64 { return b.view.epoch }
	if m := decode(t, b.ask(s, c, 5, reviewRequest), &proto.DescribeAccessResponse{}); !m.Complete || m.Review == nil {
		t.Fatalf("got %+v, want a complete review", m)
	}
	b.shards[0].confirm = func() uint64 { return b.view.epoch + 1 }
	wantError(t, b.ask(s, c, 6, reviewRequest), 6, proto.CodeNotLeader)
	if s.inFlight.count != 0 || len(s.parked) != 0 {
		t.Fatal("a review is still pending")
	}
}

func TestAReviewShowsNoPolicyThatRevokesItsCaller(t *testing.T) {
	b, s, c := loginWith(t, secureGrant)
	b.shards[0].confirm = func() uint64 {
		view, demoted := *b.view, *b.view.policy.Entry("user:ada")
		demoted.Grants = nil
		var err error
		if view.policy, err = access.NewPolicy([]access.Entry{demoted, {Name: "user:new"}}); err != nil {
			t.Fatal(err)
		}
		view.epoch++
		b.views.Publish(&view)
		return view.epoch
	}
	wantError(t, b.ask(s, c, 5, reviewRequest), 5, proto.CodeNotLeader)
}

func TestAConnectionHasOneReviewAtATime(t *testing.T) {
	b, s, c := loginWith(t, secureGrant)
	b.shards[0].mute, b.shards[0].confirm = true, func() uint64 { return b.view.epoch }
	if got := b.ask(s, c, 5, reviewRequest); len(got) != 0 {
		t.Fatalf("got %v before the shard responded", got)
	}
	wantError(t, b.ask(s, c, 6, reviewRequest), 6, proto.CodeOverloaded)
}
