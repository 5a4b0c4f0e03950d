package kafka

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

var atStart = kgo.NewOffset().AtStart()

// spread produces values to partitions 0 and up, one to each, and returns them.
func spread(t *testing.T, b *broker, topic string, values ...string) []string {
	t.Helper()
	var records []*kgo.Record
	for i, value := range values {
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i),
			Value: []byte(value)})
	}
	c := newClient(t, b, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	must(t, c.ProduceSync(within(t), records...).FirstErr())
	return values
}

// awaitCommitted waits until the offsets of a group in a topic add up to a sum.
func awaitCommitted(t *testing.T, c *kgo.Client, group, topic string, sum int) {
	t.Helper()
	processtest.Eventually(t, func() error {
		response, err := (&kmsg.OffsetFetchRequest{Group: group}).RequestWith(within(t), c)
		if err != nil {
			return err
		}
		left, err := int64(sum), kerr.ErrorForCode(response.ErrorCode)
		for _, committed := range response.Topics {
			for _, p := range committed.Partitions {
				if err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode)); committed.Topic == topic {
					left -= p.Offset
				}
			}
		}
		return cmp.Or(err, processtest.Want(left == 0, "the offsets don't add up to %d: %+v", sum, response))
	}, kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable, kerr.NotCoordinator)
}

// awaitMembers waits until a group is stable, with so many members that have partitions.
func awaitMembers(t *testing.T, c *kgo.Client, group string, count int) {
	t.Helper()
	processtest.Eventually(t, func() bool {
		response, err := (&kmsg.DescribeGroupsRequest{Groups: []string{group}}).RequestWith(within(t),
			c)
		if must(t, err); response.Groups[0].State != "Stable" {
			return false
		}
		members := response.Groups[0].Members
		return len(members) == count &&
			!slices.ContainsFunc(members, func(m kmsg.DescribeGroupsResponseGroupMember) bool {
				var assigned kmsg.ConsumerMemberAssignment
				return assigned.ReadFrom(m.MemberAssignment) != nil || len(assigned.Topics) == 0
			})
	})
}

// newMember joins group billing for topic orders.
func newMember(t *testing.T, b *broker, name string) *kgo.Client {
	return newClient(t, b, kgo.ClientID(name), kgo.ConsumerGroup("billing"),
		kgo.ConsumeTopics("orders"),
		kgo.DisableAutoCommit(), kgo.HeartbeatInterval(100*time.Millisecond),
		kgo.FetchMaxWait(200*time.Millisecond))
}

// consume has a member read exactly these values, in any order, and commit them.
func consume(t *testing.T, member *kgo.Client, want ...string) {
	t.Helper()
	var got []string
	for ctx := within(t); len(got) < len(want) && ctx.Err() == nil; {
		member.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			got = append(got, string(r.Value))
		})
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Fatalf("read %s, want %s", got, want)
	}
	must(t, member.CommitUncommittedOffsets(within(t)))
}

// A group is the same through both protocols: pulsectl shows Kafka's members, and each kind of
// member goes on where the other has stopped.
func TestGroupThroughBothProtocols(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "broker.shards=2", "memory.limit=512MiB")
	admin := newClient(t, b)
	createTopic(t, admin, "orders", 2)
	first := newMember(t, b, "first")
	consume(t, first, spread(t, b, "orders", "a", "b")...)
	second := newMember(t, b, "second")
	awaitMembers(t, admin, "billing", 2)
	shown := b.pulsectl("", "group", "describe", "billing")
	for _, want := range []string{"first", "second", "orders"} {
		if !strings.Contains(shown, want) {
			t.Errorf("no %s in\n%s", want, shown)
		}
	}
	first.Close()
	second.Close()
	b.restart()
	spread(t, b, "orders", "c")
	if got := b.pulsectl("", "consume", "orders", "--group", "billing", "--max-messages",
		"1"); got != "c\n" {
		t.Errorf("a native member reads %q", got)
	}
	awaitCommitted(t, newClient(t, b), "billing", "orders", 3) // admin's connections died in the restart
	consume(t, newMember(t, b, "third"), spread(t, b, "orders", "d", "e")...)
}
