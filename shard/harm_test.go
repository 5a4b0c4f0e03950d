package shard_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue/queuetest"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// harmScene has the topic "jobs" with one partition.
type harmScene struct {
	*shardtest.Node
	id core.PartitionID
}

func newHarmScene(t *testing.T, settings string) harmScene {
	n := shardtest.New(t, 2)
	n.Unconfirmed = true
	pairs := strings.FieldsFunc(settings, func(r rune) bool { return r == ' ' || r == '=' })
	return harmScene{n, n.Create("jobs", 1, pairs...).Partitions[0].ID}
}

// harmRequest parses a change such as "partitions=2 retention.ms=1h -cleanup.policy", which may begin with "group".
func harmRequest(change string, allow, countOnly bool) proto.Message {
	change, ofGroup := strings.CutPrefix(change, "group ")
	r := &proto.AlterTopicRequest{Name: "jobs", AllowDataLoss: allow, CountOnly: countOnly, ValidateOnly: countOnly}
	for _, word := range strings.Fields(change) {
		switch key, value, _ := strings.Cut(word, "="); {
		case key == "partitions":
			count, _ := strconv.Atoi(value)
			r.Partitions = uint32(count)
		case key[0] == '-':
			r.Unset = append(r.Unset, key[1:])
		default:
			r.Set = append(r.Set, proto.TopicConfig{Key: key, Value: value})
		}
	}
	if ofGroup {
		return &proto.AlterQueueRequest{Group: "g", Set: r.Set, Unset: r.Unset, AllowDataLoss: allow,
			CountOnly: countOnly, ValidateOnly: countOnly}
	}
	return r
}

func (s harmScene) confirm(change string) {
	s.T.Helper()
	if err := s.Admin(harmRequest(change, true, false)).Err; err != nil {
		s.T.Fatalf("%s with a confirmation: %v", change, err)
	}
}

// wantHarm checks that a preview reports the harm, and that the change needs a confirmation exactly if there is any.
func (s harmScene) wantHarm(change, want string) {
	s.T.Helper()
	if want != "" {
		want = "the change would " + want
	}
	epoch, preview := s.View.Epoch(), "no response"
	switch body := s.Admin(harmRequest(change, false, true)).Body.(type) {
	case *proto.AlterTopicResponse:
		preview = body.DataLoss
	case *proto.AlterQueueResponse:
		preview = body.DataLoss
	}
	if preview != want || s.View.Epoch() != epoch {
		s.T.Errorf("the preview of %s is %q, want %q and no change", change, preview, want)
	}
	err := s.Admin(harmRequest(change, false, false)).Err
	if want == "" {
		if err != nil || s.View.Epoch() == epoch {
			s.T.Errorf("%s: got %v, want it to take effect", change, err)
		}
		return
	}
	if err == nil || err.Code != proto.CodeUnconfirmedDataLoss || err.Text != want || s.View.Epoch() != epoch {
		s.T.Fatalf("%s: got %v, want a refusal with %q and no change", change, err, want)
	}
	s.confirm(change)
}

// stream stores 30 messages that are two hours old, and 20 new ones.
func (s harmScene) stream() {
	shardtest.ProduceN(s.Node, s.id, 6, 5, 10)
	s.Clock.Advance(2 * time.Hour)
	s.RunUntilIdle()
	shardtest.ProduceN(s.Node, s.id, 4, 5, 10)
}

// keyed stores five messages with keys.
func (s harmScene) keyed() { queuetest.Produce(s.Node, s.id, proto.CodecNone, "abcab") }

// start starts the queue group "g", and returns its worker.
func (s harmScene) start() *shardtest.Worker {
	s.Groups()
	join := &proto.JoinGroupRequest{Group: "g", MemberID: "m1", SessionTimeoutMs: 10_000, RebalanceTimeoutMs: 20_000,
		Topics: []string{"jobs"}, Kind: proto.GroupKindQueue}
	if err := s.One(s.GroupRequest("g", join)).Err; err != nil {
		s.T.Fatal(err)
	}
	w := s.Worker(s.id, 1)
	w.Lease(0)
	return w
}

// queue is like stream, with a group that has acked 10 jobs. Three more wait for their second attempt.
func (s harmScene) queue() {
	s.stream()
	w := s.start()
	w.Credit(13)
	w.Ack(1, 0, 10)
	w.MustSettle(shardtest.Outcome(proto.SettlementNack, 1, 10, 13))
}

func (s harmScene) orderedQueue() {
	s.confirm("group order=key")
	s.keyed()
	s.start()
}

func (s harmScene) drainedOrderedQueue() {
	s.confirm("group order=key")
	queuetest.Produce(s.Node, s.id, proto.CodecNone, "abc")
	w := s.start()
	w.Credit(3)
	w.Ack(1, 0, 3)
}

func readUpTo(offset int64) func(harmScene) {
	return func(s harmScene) {
		s.stream()
		s.Groups()
		s.commit(offset)
	}
}

// commit commits an offset for the consumer group "readers".
func (s harmScene) commit(offset int64) {
	s.Join("readers", "m", "", "jobs")
	s.Own(s.id, "readers", 1)
	s.MustCommittedOffset(s.id, mail.CommittedOffset{Op: mail.OffsetCommit, Group: "readers", Owner: 1, Offset: offset})
}

func TestHarmfulChangesNeedConfirmation(t *testing.T) {
	empty, stream, keyed, queue := func(harmScene) {}, harmScene.stream, harmScene.keyed, harmScene.queue
	newGroup := func(s harmScene) { s.start().Disconnect() }
	newGroupWithJobs := func(s harmScene) { s.keyed(); s.start().Disconnect() }
	withOwnAttempts := func(s harmScene) { s.confirm("group queue.max.deliveries=5"); s.queue() }
	const compact = "cleanup.policy=compact"
	for _, c := range []struct {
		name, settings string
		fill           func(harmScene)
		change, harm   string
	}{
		{"empty", "", empty, "retention.ms=1s retention.bytes=1MiB message.ttl.ms=1s partitions=2 " + compact, ""},
		{"stream", "", stream, "retention.ms=30d", ""},
		{"stream", "", stream, "retention.ms=3h", ""},
		{"stream", "", stream, "retention.ms=1h", "delete up to 30 stored messages"},
		{"stream", "", stream, "retention.bytes=1MiB", ""},
		{"stream", "", stream, "message.ttl.ms=3h", "make up to 50 stored messages expire sooner"},
		{"stream", "", stream, "message.ttl.ms=30d", ""},
		{"stream", "message.ttl.ms=3h", stream, "message.ttl.ms=4h", ""},
		{"stream", "", stream, compact, "let compaction delete up to 50 stored messages sooner"},
		{"stream", "", stream, "partitions=2 delete.retention.ms=1s retention.unfinished=delete", ""},
		{"lagging consumer", "", readUpTo(45), "partitions=2", "let newer messages with the same key overtake up to 5 unread messages"},
		{"current consumer", "", readUpTo(50), "partitions=2", ""},
		{"lagging consumer", "", readUpTo(45), "retention.ms=3h", "make up to 5 stored messages expire sooner"},
		{"lagging consumer", "", readUpTo(5), "retention.ms=1h", "delete up to 30 stored messages, and make up to 20 stored messages expire sooner"},
		{"lagging consumer", "", readUpTo(45), "retention.ms=30d", ""},
		{"lagging consumer", "", readUpTo(45), "retention.unfinished=delete", ""},
		{"shorter TTL", "message.ttl.ms=3h", readUpTo(45), "retention.ms=4h", ""},
		{"current consumer", "", readUpTo(50), "retention.ms=3h", ""},

		{"compacted", compact, keyed, "partitions=2",
			"keep compaction from replacing or deleting up to 5 stored messages whose keys move to other partitions"},
		{"compacted", compact, keyed, "delete.retention.ms=1s", "let compaction delete up to 5 stored messages sooner"},
		{"compacted", compact + " min.compaction.lag.ms=1h", keyed, "-min.compaction.lag.ms", "let compaction delete up to 5 stored messages sooner"},
		{"compacted", compact, keyed, "retention.ms=1s", ""},

		{"queue", "", queue, "retention.ms=1h", "delete up to 10 stored messages"},
		{"queue", "retention.unfinished=delete", queue, "retention.ms=1h",
			"delete up to 30 stored messages, and delete up to 20 unfinished jobs, and make up to 20 unfinished jobs expire sooner"},
		{"queue", "retention.unfinished=delete", queue, "retention.ms=3h", "make up to 40 unfinished jobs expire sooner"},
		{"queue", "", queue, "retention.ms=3h", ""},
		{"queue", "", queue, "retention.unfinished=delete", "stop protecting up to 40 unfinished jobs from retention"},
		{"queue", "", queue, "retention.unfinished=reject-producers", ""},
		{"queue", "", queue, "message.ttl.ms=30d", "make up to 40 unfinished jobs expire sooner"},
		{"queue", "message.ttl.ms=3h queue.expired=dead-letter", queue, "-queue.expired", "drop up to 40 unfinished jobs on expiry, without a dead letter"},
		{"queue", "queue.expired=dead-letter", queue, "-queue.expired", ""},
		{"queue", "", queue, "queue.max.deliveries=2", ""},
		{"queue", "", queue, "queue.max.deliveries=1", "make 3 retrying jobs fail permanently"},
		{"queue", "", queue, "partitions=2", ""},
		{"own attempts", "", withOwnAttempts, "queue.max.deliveries=1", ""},
		{"own attempts", "queue.max.deliveries=1", withOwnAttempts, "group -queue.max.deliveries", "make 3 retrying jobs fail permanently"},
		{"no group yet", "retention.unfinished=reject-producers", stream, "-retention.unfinished", "stop protecting up to 50 unfinished jobs from retention"},

		{"ordered", "", harmScene.orderedQueue, "partitions=2", "let newer jobs with the same key overtake up to 5 unfinished jobs"},
		{"ordered", "", harmScene.orderedQueue, "group -order", "let newer jobs with the same key overtake up to 5 unfinished jobs"},
		{"drained", "", harmScene.drainedOrderedQueue, "partitions=2", ""},
		{"drained", "", harmScene.drainedOrderedQueue, "group -order", ""},

		{"queue", "", queue, "group order=key paused=true", ""},
		{"queue", "", queue, "group queue.max.deliveries=1", "make 3 retrying jobs fail permanently"},
		{"queue", "", queue, "group filter=key=a", "skip or add jobs in 1 partition where the group has started"},
		{"queue", "", queue, "group filter=key=a filter.backlog=drop",
			"skip up to 40 unfinished jobs, and skip or add jobs in 1 partition where the group has started"},
		{"unknown group", "", stream, "group filter=key=a", ""},
		{"new group", "", newGroup, "group filter=key=a", ""},
		{"new group with jobs", "", newGroupWithJobs, "group filter=key=a", "skip up to 5 unfinished jobs"},
	} {
		t.Run(c.name+" "+c.change, func(t *testing.T) {
			s := newHarmScene(t, c.settings)
			c.fill(s)
			s.wantHarm(c.change, c.harm)
		})
	}
}

func TestHarmOfALowerDefaultRetention(t *testing.T) {
	for settings, unset := range map[string]string{"retention.ms=30d": "-retention.ms", "cleanup.policy=compact": "-cleanup.policy"} {
		s := newHarmScene(t, settings)
		s.keyed()
		s.Clock.Advance(2 * core.Day)
		s.RunUntilIdle()
		s.keyed()
		shardtest.PowerLoss(s.Node) // the ages then come from the disk
		s.wantHarm(unset, "delete up to 5 stored messages")
	}
}

func TestHarmOfALowerSizeLimit(t *testing.T) {
	s := newHarmScene(t, "")
	s.large()
	s.wantHarm("retention.bytes=1MiB", "delete up to 20 stored messages")
}

func TestHarmIsCountedInEveryPartition(t *testing.T) {
	n := shardtest.New(t, 2)
	n.Unconfirmed = true
	for _, p := range n.Create("jobs", 150).Partitions {
		shardtest.ProduceN(n, p.ID, 1, 1, 10)
	}
	harmScene{Node: n}.wantHarm("message.ttl.ms=1s", "make up to 150 stored messages expire sooner")
}

func TestHarmThatCannotBeCountedNeedsConfirmation(t *testing.T) {
	s := newHarmScene(t, "")
	s.Intercept = func(m *mail.Message) bool { return m.Kind == mail.MessageCountHarm }
	s.Create("wide", 8) // some partitions are not on the metadata's shard
	change := &proto.AlterTopicRequest{Name: "wide", Set: []proto.TopicConfig{{Key: "retention.ms", Value: "1h"}}}
	responses := s.Ask(mail.Request{Kind: mail.RequestAdmin, Body: change})
	for range 100 {
		s.Clock.Advance(100 * time.Millisecond)
		s.RunUntilIdle()
		responses = append(responses, s.Responses()...)
	}
	if len(responses) != 1 || responses[0].Err == nil || responses[0].Err.Code != proto.CodeUnconfirmedDataLoss ||
		!strings.HasSuffix(responses[0].Err.Text, "a partition is unavailable") {
		t.Fatalf("got %+v, want one refusal", responses)
	}
	change.AllowDataLoss = true
	if err := s.Admin(change).Err; err != nil {
		t.Fatalf("with a confirmation: %v", err)
	}
}

func TestACountWaitsForAPartitionThatIsStillOpening(t *testing.T) {
	s := newHarmScene(t, "")
	s.Create("wide", 8)
	rejections := 0
	s.Intercept = func(m *mail.Message) bool {
		if m.Kind == mail.MessageResponse && rejections < 3 {
			m.Code = proto.CodePartitionUnavailable
			rejections++
		}
		return false
	}
	change := &proto.AlterTopicRequest{Name: "wide", Set: []proto.TopicConfig{{Key: "retention.ms", Value: "1h"}}}
	responses := s.Ask(mail.Request{Kind: mail.RequestAdmin, Body: change})
	for range 20 {
		s.Clock.Advance(100 * time.Millisecond)
		s.RunUntilIdle()
		responses = append(responses, s.Responses()...)
	}
	if rejections != 3 || len(responses) != 1 || responses[0].Err != nil {
		t.Fatalf("got %+v after %d rejections, want one success after 3", responses, rejections)
	}
}
