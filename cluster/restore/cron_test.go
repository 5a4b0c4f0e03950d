package restore_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/object"
)

func (n *node) alterSchedule(id core.PartitionID, remove bool) {
	n.T.Helper()
	request := &proto.AlterScheduleRequest{Remove: remove, Schedule: proto.RecurringSchedule{Name: "daily", Cron: "@daily",
		Message: proto.ScheduledMessage{Partition: -1, Value: []byte("run")}}}
	if err := n.One(mail.Request{Kind: mail.RequestSchedule, Partition: id, LeaderEpoch: -1, Body: request}).Err; err != nil {
		n.T.Fatal(err)
	}
}

func (n *node) setTiered(topic, value string) {
	n.T.Helper()
	set := []proto.TopicConfig{{Key: "remote.storage.enable", Value: value}}
	if err := n.Admin(&proto.AlterTopicRequest{Name: topic, Set: set}).Err; err != nil {
		n.T.Fatal(err)
	}
}

func TestOnlyTheCronSchedulesOfAnUntieredTopicSurviveARestore(t *testing.T) {
	for _, wasTiered := range []bool{false, true} {
		n := newNode(t)
		n.tiered("other")
		id, schedule := n.Create("t", 1).Partitions[0].ID, n.schedule("t")
		if wasTiered {
			n.setTiered("t", "true")
		}
		for range 200 {
			n.ProduceAttributes(schedule, proto.Attributes{Delay: time.Hour.Milliseconds(), ID: []byte("private")})
		}
		n.alterSchedule(schedule, false)
		n.upload()
		n.setTiered("t", "false")
		n.pass(20 * time.Minute)
		for key, content := range n.objects(object.PartitionPrefix(n.View.ClusterID(), schedule)) {
			if !wasTiered && strings.Contains(content, "private") {
				t.Errorf("the key %s has a delayed message of a topic that is not tiered", key)
			}
		}

		n.restore()
		n.upload()
		n.restore() // the restored cluster protects the schedule too
		n.ProduceAttributes(schedule, proto.Attributes{Delay: time.Minute.Milliseconds()})
		n.pass(core.Day)
		if got := n.ReadAll(id); len(got) != 2 {
			t.Fatalf("the topic has %d messages after a day, want the new delayed one and one cron run", len(got))
		}

		n.alterSchedule(schedule, true)
		n.upload()
		if keys := n.points(schedule); len(keys) > 0 {
			t.Errorf("the bucket still has %v after the last schedule was deleted", keys)
		}
	}
}

func TestTieringATopicWithACronScheduleUploadsItsDelayedMessages(t *testing.T) {
	n := newNode(t)
	n.tiered("other")
	id, schedule := n.Create("t", 1).Partitions[0].ID, n.schedule("t")
	n.alterSchedule(schedule, false)
	for range 200 {
		n.ProduceAttributes(schedule, proto.Attributes{Delay: time.Hour.Milliseconds()})
	}
	n.upload()
	n.setTiered("t", "true")
	n.upload()
	n.restore()
	n.pass(core.Day)
	if got := len(n.ReadAll(id)); got != 201 {
		t.Errorf("the topic has %d messages after a day, want 200 delayed ones and one cron run", got)
	}
}
