package native

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"reflect"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// logged redirects the reactor's log to a buffer, and returns a function that drains the buffer.
func (b *bench) logged() func() []map[string]any {
	var out bytes.Buffer
	b.reactor.log = slog.New(slog.NewJSONHandler(&out, nil))
	return func() (lines []map[string]any) {
		for line := range bytes.Lines(out.Bytes()) {
			var m map[string]any
			if err := json.Unmarshal(line, &m); err != nil {
				b.t.Fatalf("%q: %v", line, err)
			}
			delete(m, "time")
			delete(m, "level")
			lines = append(lines, m)
		}
		out.Reset()
		return lines
	}
}

// A change to a topic is logged with its author and details.
func TestChangesAreLogged(t *testing.T) {
	b := newBench(t, benchOptions{})
	log := b.logged()
	s, c := b.connect()
	s.conn.Client.Name = "billing\n{}"
	who := func(m map[string]any) map[string]any {
		m["client"], m["remote"] = "billing\n{}", "test"
		return m
	}
	for i, x := range []struct {
		request proto.Message
		want    map[string]any
	}{
		{&proto.CreateTopicRequest{Name: "new", Partitions: 3,
			Configs: []proto.TopicConfig{{Key: "retention.ms", Value: "1d"}}},
			map[string]any{"msg": "a topic was created", "topic": "new", "partitions": 3.0,
				"settings": "retention.ms=1d"}},
		{&proto.AlterTopicRequest{TopicID: topicA,
			Set:   []proto.TopicConfig{{Key: "durability", Value: "batch"}},
			Unset: []string{"flush.ms"}},
			map[string]any{"msg": "a topic was altered", "topic": "alpha",
				"settings": "durability=batch flush.ms"}},
		{&proto.DeleteTopicRequest{Name: "beta"},
			map[string]any{"msg": "a topic was deleted", "topic": "beta"}},
		{&proto.CreateTopicRequest{Name: "new", ValidateOnly: true}, nil},
		{&proto.CreateTopicRequest{}, nil}, // rejected
	} {
		b.ask(s, c, uint64(10+i), x.request)
		got := log()
		if x.want == nil && len(got) > 0 ||
			x.want != nil && (len(got) != 1 || !reflect.DeepEqual(got[0], who(x.want))) {
			t.Errorf("%+v: the log says %v", x.request, got)
		}
	}
	// A change is logged even if its client disconnects before the response.
	b.receive(s, proto.AppendFrame(nil, 50, &proto.DeleteTopicRequest{Name: "beta"}))
	s.conn.OnClose()
	if got := log(); len(got) != 1 || got[0]["change"] != "a topic was deleted" ||
		got[0]["topic"] != "beta" {
		t.Errorf("of a client that has gone the log says %v", got)
	}
}

// A member without a name gets its client's name. Subscribing to a missing topic logs a warning.
func TestJoinIdentifiesTheConsumer(t *testing.T) {
	b := newBench(t, benchOptions{})
	b.view.topics = append(b.view.topics, testTopic(core.TopicID{9}, core.GroupsTopic, 1, 200))
	b.shards[0].keep, b.shards[0].mute = true, true
	log := b.logged()
	s, _ := b.connect()
	for i, name := range []string{"", "own"} {
		b.receive(s, proto.AppendFrame(nil, uint64(10+i),
			&proto.JoinGroupRequest{Group: "g", MemberID: "m", ClientName: name,
				Topics: []string{"alpha", "alhpa"}}))
	}
	b.run()
	var names []string
	for _, q := range b.shards[0].seen {
		if command, ok := q.Body.(*mail.GroupCommand); ok {
			names = append(names, command.Message.(*proto.JoinGroupRequest).ClientName)
		}
	}
	if !slices.Equal(names, []string{"test", "own"}) {
		t.Errorf("members are named %q", names)
	}
	if got := log(); len(got) != 2 || got[0]["group"] != "g" ||
		!reflect.DeepEqual(got[0]["topics"], []any{"alhpa"}) {
		t.Errorf("the log says %v", got)
	}
}
