package native

import (
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

func TestABackupThatWouldOmitArchivedJobsIsRejected(t *testing.T) {
	b := newBench(t, benchOptions{})
	b.view.topics = append(b.view.topics, testTopic(core.TopicID{0xc}, core.ArchiveTopic(topicA), 1, 900))
	old := []proto.CommandRange{{Command: proto.CommandDescribeDeadLetters}}
	for i, x := range []struct {
		client   string
		commands []proto.CommandRange
		topic    core.TopicID
		rejected bool
	}{
		{"pulsectl", old, topicA, true},
		{"pulsectl", old, topicB, false},
		{"pulsectl", supportedCommands, topicA, false},
		{"pulsemq-go", old, topicA, false},
	} {
		s, c := b.open()
		b.ask(s, c, 1, &proto.HelloRequest{Magic: proto.Magic, ClientName: x.client, Commands: x.commands})
		// A request that passes the check fails on this partition number, before it needs a shard.
		got := b.ask(s, c, 2, &proto.DescribeDeadLettersRequest{TopicID: x.topic, Partition: 9999})
		if !x.rejected {
			wantError(t, got, 2, proto.CodeInvalidPartition)
		} else if e := wantError(t, got, 2, proto.CodeInvalidRequest); !strings.Contains(e.Text, "would omit") {
			t.Errorf("case %d: got %v, want an explanation", i, e)
		}
	}
}
