package security

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/bench/link"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

// requests has one for each command that needs a right on a topic or a group. Both have one name.
func requests(name string, id [16]byte) map[proto.Command]proto.Message {
	var batch proto.BatchBuilder
	check(batch.Append(&proto.Record{Timestamp: time.Now().UnixMilli(), Value: []byte("v")}))
	all := map[proto.Command]proto.Message{}
	for _, m := range []proto.Message{
		&proto.MetadataRequest{Selection: proto.TopicSelectionNames, Names: []string{name}},
		&proto.CreateTopicRequest{Name: name},
		&proto.AlterTopicRequest{TopicID: id},
		&proto.DeleteTopicRequest{Name: name},
		&proto.DeleteRecordsRequest{TopicID: id, LeaderEpoch: -1},
		&proto.VerifyTopicRequest{TopicID: id},
		&proto.DescribeTopicRequest{Name: name},
		&proto.DescribeRemoteRequest{Topic: name},
		&proto.AlterRemoteRequest{Topic: name},
		&proto.CancelScheduledRequest{TopicID: id},
		&proto.DescribeScheduledRequest{TopicID: id},
		&proto.AlterScheduleRequest{TopicID: id, Remove: true},
		&proto.ListOffsetsRequest{Items: []proto.ListOffsetsItem{{TopicID: id, LeaderEpoch: -1}}},
		&proto.ProduceRequest{TopicID: id, LeaderEpoch: -1, Acks: proto.AcksDurable,
			Batch: must(batch.Build())},
		&proto.MirrorRequest{TopicID: id, Batch: proto.AppendEmptyBatch(nil, 0, 1, -1)},
		&proto.FetchRequest{TopicID: id, LeaderEpoch: -1, LastEpoch: -1},
		&proto.SubscribeRequest{
			Add: []proto.SubscribePartition{{TopicID: id, LeaderEpoch: -1, LastEpoch: -1}}},
		join(name, "", name),
		&proto.HeartbeatRequest{Group: name, MemberID: "m"},
		&proto.LeaveGroupRequest{Group: name, MemberID: "m"},
		&proto.CommitOffsetRequest{Group: name, Seek: true,
			Items: []proto.CommitOffsetItem{{TopicID: id, OwnerEpoch: 1, LastEpoch: -1}}},
		&proto.FetchOffsetsRequest{Group: name,
			Items: []proto.FetchOffsetsItem{{TopicID: id, OwnerEpoch: -1}}},
		&proto.LeaseRequest{Group: name, MemberID: "m",
			Add: []proto.LeasePartition{{TopicID: id, LeaderEpoch: -1}}},
		&proto.SettleRequest{Group: name, MemberID: "m", TopicID: id,
			Ranges: []proto.SettledRange{{NextOffset: 1}}},
		&proto.DescribeDeadLettersRequest{TopicID: id},
		&proto.MarkDeadLettersRequest{TopicID: id},
		&proto.ExportJobsRequest{Group: name, TopicID: id},
		&proto.ExportScheduledRequest{TopicID: id},
		&proto.ImportJobsRequest{Group: name, TopicID: id},
		&proto.ImportScheduledRequest{TopicID: id},
		&proto.DescribeGroupRequest{Group: name},
		&proto.DescribeQueueRequest{Group: name, Items: []proto.TopicPartition{{TopicID: id}}},
		&proto.FindJobRequest{Group: name, TopicID: id},
		&proto.DescribeQueueConfigRequest{Group: name},
		&proto.AlterQueueRequest{Group: name},
		&proto.FenceGroupRequest{Group: name},
		&proto.DeleteGroupRequest{Group: name},
		&proto.DeleteOffsetsRequest{Group: name, TopicID: id},
	} {
		all[m.Command()] = m
	}
	return all
}

func join(group, pattern string, topics ...string) *proto.JoinGroupRequest {
	return &proto.JoinGroupRequest{Group: group, MemberID: "m", Topics: topics, Pattern: pattern,
		SessionTimeoutMs: 600_000, RebalanceTimeoutMs: 60_000}
}

// ask returns the response as a text, and the error of the request or of its first item.
func (s *fixture) ask(l *link.Link, m proto.Message) (string, proto.Code) {
	response := proto.NewResponse(m.Command())
	err := l.Call(s.ctx, m, response)
	if e, rejected := errors.AsType[*proto.Error](err); rejected {
		return e.Text, e.Code
	}
	check(err)
	for _, list := range reflect.ValueOf(response).Elem().Fields() {
		if list.Kind() == reflect.Slice && list.Len() > 0 &&
			list.Index(0).Kind() == reflect.Struct {
			if f := list.Index(0).FieldByName("Error"); f.IsValid() && !f.IsZero() {
				return fmt.Sprint(list), f.Interface().(proto.Error).Code
			}
		}
	}
	return fmt.Sprint(response), proto.CodeNone
}

func denied(code proto.Code) bool {
	return code == proto.CodeNotAllowed || code == proto.CodeUnknownTopic ||
		code == proto.CodeUnauthenticated
}

// needed are the grants that the table asks for.
func needed(need proto.Need, name string) (grants []string) {
	for object, permission := range map[string]proto.Right{"topic:" + name: need.Topic,
		"group:" + name: need.Group, "cluster": need.Cluster} {
		if permission != proto.RightNone {
			grants = append(grants, permission.String()+" on "+object)
		}
	}
	return grants
}

// allBut is every grant that does not stand in for one, and that one on a neighbouring name.
func allBut(lacking, name string, need proto.Need) (grants []string) {
	permission, object, _ := strings.Cut(lacking, " on ")
	for on, permissions := range map[string]string{"topic:" + name: "see produce consume manage",
		"group:" + name: "see join manage", "cluster": "operate manage secure"} {
		for _, r := range strings.Fields(permissions) {
			switch {
			case r == permission && on == object:
			case permission == "see" && (on == object || r == "operate"):
			case need.Managers && r == "manage" && on == "group:"+name:
			default:
				grants = append(grants, r+" on "+on)
			}
		}
	}
	if strings.HasSuffix(object, name) {
		grants = append(grants, lacking+"x*")
	}
	return grants
}

// Every command of the table is rejected without a login and with all permissions but one that it
// needs, and served with exactly those. Who has none is told the same whether its topic exists or
// not.
func TestEveryCommandNeedsItsPermissions(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	nobody := s.user("nobody")
	for _, info := range proto.Commands() {
		need, name := info.Command.Need(), info.Name
		if !info.Request || need.Open {
			continue
		}
		if _, code := s.ask(s.dial(s.tls(), nil),
			proto.NewRequest(info.Command)); code != proto.CodeUnauthenticated {
			t.Errorf("%s without a login: %v", name, code)
		}
		if info.Command == proto.CommandListGroups { // TestListsOmitHiddenResources
			continue
		}
		request := requests(name, s.topic(name))[info.Command]
		if request == nil {
			if !need.Listed || need.Topic+need.Group != proto.RightNone {
				t.Fatalf("%s needs a row in proto/schema/access.yaml, and a request here", name)
			}
			request = proto.NewRequest(info.Command)
		}
		grants := needed(need, name)
		for i, lacking := range grants {
			l := s.user(fmt.Sprint(name, i), allBut(lacking, name, need)...)
			if text, code := s.ask(l, request); !denied(code) {
				t.Errorf("%s without %s: %v %s", name, lacking, code, text)
			}
		}
		before, _ := s.ask(nobody, request)
		if text, code := s.ask(s.user(name, grants...), request); denied(code) {
			t.Errorf("%s with %q: %v %s", name, grants, code, text)
		}
		if info.Command != proto.CommandDeleteTopic {
			must(s.ops.Admin().DeleteTopic(s.ctx, name))
		}
		if after, _ := s.ask(nobody, request); after != before && grants != nil {
			t.Errorf("%s tells whether the topic exists:\n%s\n%s", name, before, after)
		}
	}
}

func TestListsOmitHiddenResources(t *testing.T) {
	t.Parallel()
	s := prepare(t).start("topics.auto-create=true")
	shown, hidden := s.topic("shown"), s.topic("hidden")
	all := s.user("all", "consume on topic:*", "produce on topic:*", "manage on topic:*",
		"join on group:*")
	for i := range 40 { // more than one to a coordinator, so that pages have cursors
		s.ask(all, join(fmt.Sprint("hidden", i), "", "shown"))
	}
	s.ask(all, join("shown", "", "shown", "hidden"))
	s.ask(all, requests("shown", hidden)[proto.CommandCommitOffset])
	queue := join("shown-queue", "", "hidden")
	queue.Kind = proto.GroupKindQueue
	s.ask(all, queue)
	s.ask(all, requests("shown-queue", hidden)[proto.CommandLease])
	s.ask(all, &proto.AlterTopicRequest{Name: "hidden",
		Set: []proto.TopicConfig{{Key: "dead.letter.topic", Value: "shown"}}})
	l := s.user("some", "manage on topic:shown", "see on topic:new", "see on group:shown*")
	reports := func(l *link.Link, m proto.Message) bool {
		text, _ := s.ask(l, m)
		return strings.Contains(text, "hidden") || strings.Contains(text, fmt.Sprint(hidden))
	}
	for _, m := range []proto.Message{&proto.MetadataRequest{},
		&proto.DescribeGroupRequest{Group: "shown"},
		&proto.FetchOffsetsRequest{Group: "shown", All: true},
		&proto.DescribeQueueRequest{Group: "shown-queue", All: true}} {
		if !reports(all, m) || reports(l, m) {
			t.Errorf("%v: told to who may see it %v, to another %v", m.Command(), reports(all, m),
				reports(l, m))
		}
	}
	text, _ := s.ask(l, &proto.DeleteTopicRequest{TopicID: shown})
	s.says(text, "dead-letter topic of another topic")
	if _, code := s.ask(l, requests("new", shown)[proto.CommandMetadata]); !denied(code) {
		t.Error("see has created a topic")
	}
	var listed []string
	for page := new(proto.ListGroupsResponse); ; {
		check(l.Call(s.ctx, &proto.ListGroupsRequest{Cursor: page.Cursor, PageGroupsMax: 1}, page))
		for _, g := range page.Groups {
			listed = append(listed, g.Group)
		}
		if len(page.Cursor) == 0 {
			break
		}
		if strings.Contains(string(page.Cursor), "hidden") {
			t.Fatalf("cursor %q", page.Cursor)
		}
	}
	if slices.Sort(listed); !slices.Equal(listed, []string{"shown", "shown-queue"}) {
		t.Error(listed)
	}
}

func TestFieldsThatNeedMorePermissions(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	id := s.topic("a.1")
	s.topic("b")
	l := s.user("app", "consume on topic:a.*", "manage on topic:a.*", "join on group:g",
		"see on group:other")
	dead := []proto.TopicConfig{{Key: "dead.letter.topic", Value: " b"}}
	for _, m := range []proto.Message{join("g", "", "a.1", "b"),
		&proto.CreateTopicRequest{Name: "a.2", Configs: dead},
		&proto.AlterTopicRequest{Name: "a.1", Set: dead},
		&proto.FetchOffsetsRequest{Group: "other",
			Items: []proto.FetchOffsetsItem{{TopicID: id, OwnerEpoch: 9}}}} {
		if text, code := s.ask(l, m); code != proto.CodeNotAllowed {
			t.Errorf("%+v: %v %s", m, code, text)
		}
	}
	for _, pattern := range []string{`.*`, `a\..*|b`, `a\..*`} {
		var joined proto.JoinGroupResponse
		check(l.Call(s.ctx, join("g", pattern), &joined))
		if topics := joined.Assignment.Topics; len(topics) != 1 || topics[0].Name != "a.1" {
			t.Errorf("the pattern %s was assigned %v, want only a.1", pattern, topics)
		}
	}
}

// What outlasts its request ends when its right is revoked. go test -v shows how soon.
func TestRevocationStopsReading(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	for _, command := range []proto.Command{proto.CommandSubscribe, proto.CommandFetch,
		proto.CommandLease, proto.CommandJoinGroup} {
		name := command.String()
		request, grants := requests(name, s.topic(name))[command], needed(command.Need(), name)
		for i, grant := range grants {
			user := fmt.Sprint(name, i)
			l := s.user(user, grants...)
			if text, code := s.ask(l, request); code != proto.CodeNone {
				t.Fatal(name, text)
			}
			if poll, ok := request.(*proto.FetchRequest); ok {
				poll.MinBytes, poll.MaxWaitMs = 1, 30_000
				l.Append(l.NextID(), poll)
				check(l.Flush())
			}
			began := time.Now()
			s.change(proto.AccessOpRevoke, "user:"+user, grant)
			s.awaitEnd(l, "a read permission was revoked")
			t.Logf("%s ends %v after the revoke was sent", name, time.Since(began))
		}
	}
}

func TestConsumerContinuesWithItsRemainingPermissions(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	s.user("app", "consume on topic:kept", "consume on topic:lost")
	consumer := must(s.client(pulsemq.ClientUser("app", secret)).NewConsumer())
	for _, topic := range []string{"kept", "lost"} {
		s.topic(topic)
		check(consumer.AssignTopic(s.ctx, topic, pulsemq.StartEarliest()))
		check(s.send(s.ops, topic, nil))
		must(consumer.Poll(s.ctx))
	}
	s.change(proto.AccessOpRevoke, "user:app", "consume on topic:lost")
	check(s.send(s.ops, "lost", nil))
	_, err := consumer.Poll(s.ctx)
	if p, _ := errors.AsType[*pulsemq.PartitionError](err); p == nil || p.Topic != "lost" {
		t.Fatal(err)
	}
	check(s.send(s.ops, "kept", nil))
	if records := must(consumer.Poll(s.ctx)); len(records) != 1 || records[0].Topic != "kept" {
		t.Error(records)
	}
}

func TestProducerGetsAnErrorAfterARevocation(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	s.topic("t")
	s.user("app", "produce on topic:t")
	client := s.client(pulsemq.ClientUser("app", secret))
	producer := must(client.NewProducer())
	must(producer.Send(s.ctx, &pulsemq.Message{Topic: "t"}))
	s.change(proto.AccessOpRevoke, "user:app", "produce on topic:t")
	_, running := producer.Send(s.ctx, &pulsemq.Message{Topic: "t"})
	s.change(proto.AccessOpGrant, "user:app", "see on topic:t")
	for _, err := range []error{running, s.send(client, "t", nil)} {
		if code, _ := proto.CodeOf(err); !denied(code) ||
			errors.Is(err, pulsemq.ErrDeliveryTimeout) {
			t.Error(err)
		}
	}
}
