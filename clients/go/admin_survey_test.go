package pulsemq

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/fakebroker"
	"github.com/pulsemq/pulsemq/proto"
)

// movingCluster returns a cluster in which node 1 leads both partitions of a topic, and loses partition 0
// to node 2 after the client has read the metadata.
func movingCluster(t *testing.T, topic string) *fakebroker.Cluster {
	c := fake(t, 2)
	c.Create(topic, 2)
	c.MoveLeader(topic, 1, 1)
	move := sync.OnceFunc(func() { c.MoveLeader(topic, 0, 2) })
	c.SetFault(func(request proto.Message) fakebroker.Fault {
		if request.Command() == proto.CommandFetchOffsets || request.Command() == proto.CommandListGroups {
			move()
		}
		return fakebroker.Fault{}
	})
	return c
}

func TestGroupOffsetsIncludeAPartitionWhoseLeaderMoves(t *testing.T) {
	offsets, err := connect(t, movingCluster(t, "t")).Admin().GroupOffsets(within(t), "g")
	if err != nil || len(offsets) != 2 || offsets[0].Committed != 7 || offsets[1].Partition != 1 {
		t.Errorf("got %+v and %v, want both partitions", offsets, err)
	}
}

func TestListGroupsIncludesAPartitionWhoseLeaderMoves(t *testing.T) {
	var names []string
	for g, err := range connect(t, movingCluster(t, groupsTopic)).Admin().ListGroups(within(t)) {
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, g.Group)
	}
	if slices.Sort(names); !slices.Equal(names, []string{"g0", "g1"}) {
		t.Errorf("got the groups %v, want g0 and g1", names)
	}
}

func TestGroupOffsetsNameAPartitionWithoutALeader(t *testing.T) {
	c := fake(t, 2)
	c.Create("t", 2)
	c.MoveLeader("t", 1, 0)
	a := connect(t, c).Admin()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	const name = `topic "t" partition 1`
	if _, err := a.GroupOffsets(ctx, "g"); !errors.Is(err, ErrPartitionUnavailable) || !strings.Contains(err.Error(), name) {
		t.Errorf("got %v, want an error that names the partition", err)
	}
	a = a.Partial()
	if offsets, err := a.GroupOffsets(within(t), "g"); err != nil || len(offsets) != 1 {
		t.Errorf("a partial Admin got %+v and %v, want partition 0", offsets, err)
	}
	if err := a.Missing(); !errors.Is(err, ErrPartial) || !strings.Contains(err.Error(), name) {
		t.Errorf("Missing returned %v, want the partition's name", err)
	}
}

func TestGroupOffsetsNeedOnlyTheTopicsThatTheGroupHasUsed(t *testing.T) {
	c := fake(t, 2)
	c.Create("t", 2)
	c.Create("unused", 1)
	c.MoveLeader("unused", 0, 0)
	c.SetFault(func(request proto.Message) (f fakebroker.Fault) {
		if r, ok := request.(*proto.DescribeGroupRequest); ok {
			f.Respond = &proto.DescribeGroupResponse{UnusedTopics: r.CheckTopics}
		}
		return f
	})
	regular := connect(t, c).Admin()
	for _, a := range []*Admin{regular, regular.Partial()} {
		if offsets, err := a.GroupOffsets(within(t), "g"); err != nil || len(offsets) != 2 || a.Missing() != nil {
			t.Errorf("got %+v, %v and %v, want a complete result", offsets, err, a.Missing())
		}
	}
}

func TestPartialAdminReturnsBeforeAShortDeadline(t *testing.T) {
	c := fake(t, 2)
	c.Create("t", 2)
	c.MoveLeader("t", 1, 0)
	a := connect(t, c).Admin().Partial()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	if offsets, err := a.GroupOffsets(ctx, "g"); err != nil || len(offsets) != 1 || a.Missing() == nil {
		t.Errorf("got %+v, %v and %v, want partition 0 and a missing partition", offsets, err, a.Missing())
	}
}

func TestInterruptedRetryKeepsTheBrokersReason(t *testing.T) {
	c := fake(t, 2)
	ctx, cancel := context.WithCancel(within(t))
	defer cancel()
	var attempts atomic.Int32
	c.SetFault(func(request proto.Message) (f fakebroker.Fault) {
		switch {
		case request.Command() != proto.CommandDeleteGroup:
		case attempts.Add(1) == 1:
			f.Reject = ErrPartitionUnavailable.Errorf("partition 2 is offline")
		default:
			f.Silent = true
			cancel()
		}
		return f
	})
	err := connect(t, c).Admin().DeleteGroup(ctx, "g")
	if !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "partition 2 is offline") {
		t.Errorf("got %v, want the cancellation and the first attempt's error", err)
	}
}

// hangingLeader returns a cluster in which node 2 leads partition 1 of the topic "t", and hangs. The client has
// connected only to node 1.
func hangingLeader(t *testing.T) (*fakebroker.Cluster, *Admin) {
	c := fake(t, 2)
	c.Create("t", 2)
	c.MoveLeader("t", 0, 1)
	c.MoveLeader("t", 1, 2)
	c.Node(2).Stall()
	t.Cleanup(c.Node(2).Resume)
	client, err := Connect(within(t), c.Node(1).Address())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return c, client.Admin()
}

func TestPartialAdminAsksAHangingNodeOnlyOnce(t *testing.T) {
	c, a := hangingLeader(t)
	a = a.Partial()
	c.SetFault(func(request proto.Message) (f fakebroker.Fault) {
		if r, ok := request.(*proto.DescribeGroupRequest); ok && r.Group == "unrelated" {
			f.Respond = &proto.DescribeGroupResponse{UnusedTopics: r.CheckTopics}
		}
		return f
	})
	for _, group := range []string{"unrelated", "g"} {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if _, err := a.GroupOffsets(ctx, group); err != nil || (a.Missing() != nil) != (group == "g") {
			t.Errorf("%s: got %v and %v, want a missing partition only for g", group, err, a.Missing())
		}
		c.Node(2).Resume() // it would respond if it were asked again
	}
}

func TestLeavingATopicDoesNotWaitForItsLeaders(t *testing.T) {
	c, a := hangingLeader(t)
	c.SetFault(func(request proto.Message) (f fakebroker.Fault) {
		if request.Command() == proto.CommandDeleteOffsets {
			f.Respond = &proto.DeleteOffsetsResponse{}
		}
		return f
	})
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	if err := a.DeleteGroupOffsets(ctx, "g", "t"); err != nil {
		t.Error(err)
	}
}
