package job_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestAJobIsFoundInItsGroupsDeadLetterTopic(t *testing.T) {
	n := shardtest.New(t, 2)
	n.Create("shared", 1)
	n.Create("own", 1)
	shardtest.ProduceN(n, n.Create("jobs", 1, "dead.letter.topic", "shared").Partitions[0].ID, 1, 1, 10)
	n.One(mail.Request{Kind: mail.RequestAdmin, Body: &proto.AlterQueueRequest{Group: "g",
		Set: []proto.TopicConfig{{Key: "dead.letter.topic", Value: "own"}}}})
	w := newWorker(n, 0)
	w.Credit(1)
	w.MustSettle(failure(proto.SettlementReject, 0, "no address"))
	w.Wait(time.Second)
	if j, _ := find(n, proto.FindJobRequest{}); j.State != proto.JobStateDead || j.DeadLetterTopic != "own" {
		t.Errorf("got %+v, want a dead letter in the group's topic", j)
	}
}
