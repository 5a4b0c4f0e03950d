package security

import (
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/admin/backup"
	"github.com/pulsemq/pulsemq/bench/link"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/proto/sasl"
	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// Kafka's error codes.
const (
	kafkaInvalidRequest      = 42
	kafkaGroupMaxSizeReached = 81
)

// askKafka sends a request whose version has no tagged fields.
func askKafka(conn *tls.Conn, m kmsg.Request) kmsg.Response {
	must(conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, m, 1)))
	var size int32
	check(binary.Read(conn, binary.BigEndian, &size))
	body, response := make([]byte, size), m.ResponseKind()
	must(io.ReadFull(conn, body))
	check(response.ReadFrom(body[4:]))
	return response
}

func (s *fixture) dialKafka(user string) *tls.Conn {
	conn := must(tls.Dial("tcp", s.Kafka, s.tls()))
	s.Cleanup(func() { conn.Close() })
	check(conn.SetDeadline(time.Now().Add(testTime)))
	askKafka(conn, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
	askKafka(conn, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00" + user + "\x00" + secret)})
	return conn
}

func TestARestoredDefaultQuotaAppliesOnEveryNodeAndPort(t *testing.T) {
	t.Parallel()
	s := prepare(t)
	c := processtest.NewCluster(t, 3, s.settings...)
	for _, n := range c.Nodes {
		port := must(process.FreeAddress())[len("127.0.0.1:"):]
		n.Set("kafka.port=" + port)
	}
	s.startCluster(c)

	check(s.ops.Admin().AlterAccess(s.ctx, proto.AccessChange{Op: proto.AccessOpSetQuota,
		Principal: access.Default, Quota: &proto.AccessQuota{Topics: 3, Partitions: 4, Groups: 4}}))
	job := &backup.Job{Client: s.ops, Dir: s.path("backup"), Timeout: testTime}
	must(job.BackUpUsers(s.ctx))
	check(s.ops.Admin().AlterAccess(s.ctx, proto.AccessChange{Op: proto.AccessOpDelete, Principal: access.Default}))
	must(job.RestoreUsers(s.ctx))
	must(s.ops.Admin().CreateUser(s.ctx, "team", secret))
	s.change(proto.AccessOpGrant, "user:team", "manage on topic:team.*", "consume on topic:team.*",
		"join on group:team.*")

	var native []*link.Link
	var kafka []*tls.Conn
	for _, n := range c.Nodes {
		s.Node = n
		s.topic(fmt.Sprint("other.", n.ID)) // so the node has applied the changes above
		native = append(native, s.dial(s.tls(), sasl.Secret("team", constant(secret))))
		kafka = append(kafka, s.dialKafka("team"))
	}

	createTopic := func(node int, name string) int16 {
		return askKafka(kafka[node], &kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: 60_000,
			Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 1, ReplicationFactor: -1}},
		}).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode
	}
	for node := range c.Nodes {
		if code := createTopic(node, fmt.Sprint("team.", node)); code != 0 {
			t.Fatalf("a topic within the quota: got Kafka error %d", code)
		}
	}
	for node, l := range native {
		if code := createTopic(node, "team.more"); code != kafkaInvalidRequest {
			t.Errorf("a topic above the quota: got Kafka error %d, want %d", code, kafkaInvalidRequest)
		}
		text, _ := s.ask(l, &proto.CreateTopicRequest{Name: "team.more", Partitions: 1})
		s.says(text, "already manages 3 topics")
		text, _ = s.ask(l, &proto.AlterTopicRequest{Name: "team.0", Partitions: 3})
		s.says(text, "would manage 5 partitions")
	}

	// coordinator waits until a group's coordinator has loaded its groups, and returns its index.
	coordinator := func(group string) (node int) {
		processtest.Eventually(t, func() error {
			found := askKafka(kafka[0], &kmsg.FindCoordinatorRequest{CoordinatorKey: group}).(*kmsg.FindCoordinatorResponse)
			if node = int(found.NodeID) - 1; found.ErrorCode != 0 {
				return kerr.ErrorForCode(found.ErrorCode)
			}
			groups := askKafka(kafka[node], &kmsg.DescribeGroupsRequest{Groups: []string{group}}).(*kmsg.DescribeGroupsResponse).Groups
			return kerr.ErrorForCode(groups[0].ErrorCode)
		}, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress, kerr.NotCoordinator)
		return node
	}
	joinNative := func(group string) proto.Code {
		_, code := s.ask(native[coordinator(group)], join(group, "", "team.0"))
		return code
	}
	joinKafka := func(group string) int16 {
		return askKafka(kafka[coordinator(group)], &kmsg.JoinGroupRequest{Version: 1, Group: group,
			SessionTimeoutMillis: 600_000, RebalanceTimeoutMillis: 60_000, ProtocolType: "test",
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "test"}}}).(*kmsg.JoinGroupResponse).ErrorCode
	}
	for i := range 5 {
		wantNative, wantKafka := proto.CodeNone, int16(0)
		if i >= 2 {
			wantNative, wantKafka = proto.CodeGroupFull, kafkaGroupMaxSizeReached
		}
		if got := joinNative(fmt.Sprint("team.native", i)); got != wantNative {
			t.Errorf("native group %d: got %v, want %v", i, got, wantNative)
		}
		if got := joinKafka(fmt.Sprint("team.kafka", i)); got != wantKafka {
			t.Errorf("Kafka group %d: got error %d, want %d", i, got, wantKafka)
		}
	}
	if got := joinNative("team.native0"); got != proto.CodeNone {
		t.Errorf("an existing group: got %v", got)
	}
}
