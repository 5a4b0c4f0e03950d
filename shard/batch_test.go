package shard_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// batchOf returns a batch that is based on the current metadata. Its access changes follow the requests.
func (s harmScene) batchOf(requests []proto.Message, changes ...proto.AccessChange) *mail.Batch {
	b := &mail.Batch{MetadataEpoch: s.View.Epoch()}
	for i, r := range requests {
		b.Items = append(b.Items, mail.BatchItem{Index: i, Request: r})
	}
	for i := range changes {
		b.AccessIndexes = append(b.AccessIndexes, len(requests)+i)
		b.Access = &access.Alteration{Changes: changes, InBatch: true}
	}
	return b
}

// wantProblems checks a batch's problems, each of which has the form "INDEX CODE". With any, nothing may change.
func (s harmScene) wantProblems(body any, want ...string) {
	s.T.Helper()
	epoch, a := s.View.Epoch(), s.Admin(body)
	if a.Err != nil {
		s.T.Fatal(a.Err)
	}
	var got []string
	for _, p := range a.Body.(*proto.ApplyChangesResponse).Problems {
		got = append(got, fmt.Sprint(p.Item, " ", p.Error.Code.String()))
	}
	if !slices.Equal(got, want) || len(want) > 0 && s.View.Epoch() != epoch {
		s.T.Fatalf("got %+v at epoch %d, want the problems %q at epoch %d", a.Body, s.View.Epoch(), want, epoch)
	}
}

var createRole = proto.AccessChange{Op: proto.AccessOpCreate, Principal: "role:r"}

func TestABatchIsOneDurableChange(t *testing.T) {
	s := newHarmScene(t, "")
	s.Create("old", 2)
	epoch := s.View.Epoch()
	b := s.batchOf([]proto.Message{&proto.CreateTopicRequest{Name: "dead", Partitions: 3},
		harmRequest("partitions=2 dead.letter.topic=dead", false, false), harmRequest("group order=key", false, false),
		&proto.DeleteTopicRequest{Name: "old"}}, createRole)
	b.ValidateOnly = true
	s.wantProblems(b)
	b.ValidateOnly = false
	if got, _ := s.Admin(b).Body.(*proto.ApplyChangesResponse); got == nil || len(got.Problems) > 0 || got.MetadataEpoch != epoch+1 {
		t.Fatalf("the response is %+v, want one command after epoch %d", got, epoch)
	}
	for range 2 {
		if s.View.TopicByName("old") != nil || s.View.QueueGroup("g") == nil || access.Of(s.View).Entry("role:r") == nil {
			t.Fatal("the deletion, the group's settings or the role is missing")
		}
		shardtest.ProduceN(s.Node, s.View.TopicByName("dead").Partitions[2].ID, 1, 1, 10)
		shardtest.ProduceN(s.Node, s.View.TopicByName("jobs").Partitions[1].ID, 1, 1, 10)
		s.Crash(1, mem.CrashOptions{})
	}
}

func TestABatchReportsEveryProblemWithItsItem(t *testing.T) {
	s := newHarmScene(t, "")
	s.stream()
	s.wantProblems(s.batchOf([]proto.Message{&proto.CreateTopicRequest{Name: "valid"}, &proto.CreateTopicRequest{Name: "in valid"},
		harmRequest("retention.ms=1h", false, false), harmRequest("group dead.letter.topic=missing", false, false),
		&proto.DeleteTopicRequest{Name: "missing"}}, createRole, createRole),
		"1 INVALID_NAME", "2 UNCONFIRMED_DATA_LOSS", "3 INVALID_CONFIG", "4 UNKNOWN_TOPIC", "6 INVALID_REQUEST")
	s.wantProblems(s.batchOf(nil, proto.AccessChange{Op: proto.AccessOpCreate, Principal: "user:no-admin"}), "-1 INVALID_REQUEST")
	s.wantProblems(s.batchOf([]proto.Message{harmRequest("retention.ms=1h", true, false)}))
}

func TestTheItemsOfABatchShareAQuota(t *testing.T) {
	s := newHarmScene(t, "")
	quota := &mail.Quota{Topics: 2, TopicScope: mail.Scope{Prefixes: []string{""}}}
	a, b := &proto.CreateTopicRequest{Name: "a"}, &proto.CreateTopicRequest{Name: "b"}
	s.wantProblems(&mail.Limited{Quota: quota, Body: s.batchOf([]proto.Message{a, b})}, "1 INVALID_REQUEST")
	s.wantProblems(&mail.Limited{Quota: quota, Body: s.batchOf([]proto.Message{&proto.DeleteTopicRequest{Name: "jobs"}, a, b})})
}

func TestABatchIsStaleOnceASubjectHasChanged(t *testing.T) {
	alter := func(changes ...proto.AccessChange) any { return &access.Alteration{Changes: changes} }
	deny := &access.ACL{Principal: "Role:r", Host: "*", Resource: proto.ACLResourceTopic, Name: "jobs", Operation: proto.ACLOperationRead, Deny: true}
	for name, c := range map[string]struct {
		edit  any
		stale bool
	}{
		"its topic":                {harmRequest("segment.ms=2h", false, false), true},
		"its topic's deletion":     {&proto.DeleteTopicRequest{Name: "jobs"}, true},
		"its group":                {harmRequest("group max.rate=5", false, false), true},
		"its principal":            {alter(proto.AccessChange{Op: proto.AccessOpDisable, Principal: "token:ci"}), true},
		"a role of its principal":  {alter(proto.AccessChange{Op: proto.AccessOpAddACL, ACL: deny}), true},
		"its topic's mirror state": {harmRequest("mirror.caught.up=2027-01-01T00:00:00Z", false, false), false},
		"its topic's mirror role":  {harmRequest("mirror=false", false, false), true},
		"another topic":            {&proto.CreateTopicRequest{Name: "other"}, false},
		"another principal":        {alter(proto.AccessChange{Op: proto.AccessOpDisable, Principal: "token:other"}), false},
	} {
		for _, restart := range []bool{false, true} {
			s := newHarmScene(t, "")
			s.wantProblems(s.batchOf(nil, createRole, proto.AccessChange{Op: proto.AccessOpAssign, Principal: "token:ci", Role: "role:r"}))
			b := s.batchOf([]proto.Message{harmRequest("segment.ms=1h", false, false), harmRequest("group order=key", false, false)},
				proto.AccessChange{Op: proto.AccessOpUnassign, Principal: "token:ci", Role: "role:r"})
			if err := s.Admin(c.edit).Err; err != nil {
				t.Fatal(err)
			}
			if restart {
				s.Crash(1, mem.CrashOptions{})
			}
			if err := s.Admin(b).Err; c.stale != (err != nil) || c.stale && err.Code != proto.CodeStaleEpoch {
				t.Errorf("after a change of %s (restart: %v), the error is %v, want it to be stale: %v", name, restart, err, c.stale)
			}
		}
	}
}

func TestALargeBatchIsNotStaleAfterChangesOfOtherTopics(t *testing.T) {
	s := newHarmScene(t, "")
	alter := func(prefix string, i int) proto.Message {
		return &proto.AlterTopicRequest{Name: fmt.Sprint(prefix, i), Set: []proto.TopicConfig{{Key: "segment.ms", Value: "1h"}}}
	}
	var creations, alterations []proto.Message
	for i := range 120 {
		creations = append(creations, &proto.CreateTopicRequest{Name: fmt.Sprint("own", i), Partitions: 1},
			&proto.CreateTopicRequest{Name: fmt.Sprint("other", i), Partitions: 1})
		alterations = append(alterations, alter("own", i))
	}
	s.wantProblems(s.batchOf(creations))
	b := s.batchOf(alterations)
	for i := range alterations {
		if err := s.Admin(alter("other", i)).Err; err != nil {
			t.Fatal(err)
		}
	}
	s.wantProblems(b)
}

func TestABatchThatWouldTakeTooLongToPlanIsRejected(t *testing.T) {
	s := newHarmScene(t, "")
	repeat := func(count int, r proto.Message) []proto.Message { return slices.Repeat([]proto.Message{r}, count) }
	for limit, requests := range map[uint64][]proto.Message{
		5000:   repeat(5001, &proto.DeleteTopicRequest{Name: "missing"}),
		1000:   repeat(1001, &proto.CreateTopicRequest{Name: "new", Partitions: 1}),
		10_000: {&proto.CreateTopicRequest{Name: "new", Partitions: 10_000}, harmRequest("partitions=2", true, false)},
	} {
		b := s.batchOf(requests)
		b.ValidateOnly = true
		if err := s.Admin(b).Err; err == nil || err.Code != proto.CodeInvalidRequest || err.Limit != limit {
			t.Errorf("the error is %v, want INVALID_REQUEST with the limit %d", err, limit)
		}
		b.Items = b.Items[:len(b.Items)-1]
		if err := s.Admin(b).Err; err != nil {
			t.Errorf("at the limit of %d, the error is %v, want none", limit, err)
		}
	}
}
