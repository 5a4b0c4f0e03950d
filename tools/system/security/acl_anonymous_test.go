package security

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pulsemq/pulsemq/bench/link"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// startOptional starts a broker that needs neither credentials nor a client certificate.
func startOptional(t *testing.T, settings ...string) *fixture {
	return prepare(t).start(append(settings, "security.login=optional", "tls.client-ca-file=auto")...)
}

// anonymous makes one connection without credentials.
func (s *fixture) anonymous() *link.Link { return s.dial(s.tls(), nil) }

func TestEveryCommandObeysDeniesWithoutAuthentication(t *testing.T) {
	t.Parallel()
	s := startOptional(t)
	s.addACLs("allow User:* all on cluster", "allow User:ANONYMOUS all on cluster", "deny User:anonymous all on topic:*",
		"deny User:* all on topic:* from 127.0.0.2", "deny User:* all on topic:other")
	for i, info := range proto.Commands() {
		need := info.Command.Need()
		if !info.Request || need.Topic == proto.RightNone && need.Group == proto.RightNone || info.Command == proto.CommandListGroups {
			continue
		}
		s.expectDenied(false, s.anonymous(), requests(info.Name, s.topic(info.Name))[info.Command])
		for resource, permission := range map[string]proto.Right{"topic": need.Topic, "group": need.Group} {
			if name := info.Name + resource; permission != proto.RightNone {
				s.addACLs(fmt.Sprintf("deny User:%s all on %s:%s", []string{"*", "ANONYMOUS"}[i%2], resource, name))
				s.expectDenied(true, s.anonymous(), requests(name, s.topic(name))[info.Command])
			}
		}
	}
	s.expectDenied(true, s.anonymous(), &proto.AlterAccessRequest{}) // despite the allows
}

func TestADenyReachesOpenAnonymousConnections(t *testing.T) {
	t.Parallel()
	s := startOptional(t)
	payroll, dead, open := requests("payroll", s.topic("payroll")), s.topic("dead"), requests("open", s.topic("open"))
	reader, writer := s.anonymous(), s.anonymous()
	s.expectDenied(false, reader, payroll[proto.CommandSubscribe])
	s.expectDenied(false, writer, payroll[proto.CommandProduce],
		&proto.AlterTopicRequest{Name: "payroll", Set: []proto.TopicConfig{{Key: "dead.letter.topic", Value: "dead"}}})
	s.addACLs("deny User:ANONYMOUS all on topic:payroll from 127.0.0.1")
	s.awaitEnd(reader, "a read permission was revoked")

	var b proto.BatchBuilder
	check(b.Append(&proto.Record{Headers: []proto.Header{{Key: []byte(proto.HeaderTopic), Value: []byte("payroll")}}}))
	s.expectDenied(true, writer, payroll[proto.CommandProduce], requests("dead", dead)[proto.CommandFetch],
		&proto.ProduceRequest{TopicID: dead, LeaderEpoch: -1, Acks: proto.AcksDurable, Batch: must(b.Build())})
	s.expectDenied(false, writer, open[proto.CommandProduce], open[proto.CommandFetch])
	if text, _ := s.ask(writer, join("g", ".*")); strings.Contains(text, "payroll") || !strings.Contains(text, "open") {
		t.Errorf("the pattern was assigned %s, want only the topic open", text)
	}
	s.expectDenied(false, s.user("app", everyGrant...), payroll[proto.CommandProduce])
}

func TestTheAdminSocketRemovesADenyThatLocksEveryoneOut(t *testing.T) {
	t.Parallel()
	s := prepare(t)
	n := processtest.NewNode(t, "security.login=none")
	address := addListener(n, "legacy", "127.0.0.1", "protocol=kafka")
	n.Start()
	check(s.createTopic(n.Connect(), "t"))
	produce := func() error {
		client := must(kgo.NewClient(kgo.SeedBrokers(address), kgo.DisableIdempotentWrite()))
		defer client.Close()
		return client.ProduceSync(s.ctx, &kgo.Record{Topic: "t"}).FirstErr()
	}
	local, denies := processtest.Pulsectl(t, "unix:"+n.Data+"/admin.sock"), []string{"cluster", "group *", "topic *"}
	for _, resource := range denies {
		local.Run("access acl create deny User:* all " + resource)
	}
	s.says(s.send(n.Connect(), "t", nil), "an ACL denies it")
	if err := produce(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("a Kafka producer got %v, want TOPIC_AUTHORIZATION_FAILED", err)
	}
	n.API().Expect("GET /api/v1/topics/t/messages", "403")
	for _, resource := range denies {
		local.Run("access acl delete deny User:* all " + resource)
	}
	check(produce())
	n.API().Expect("GET /api/v1/topics/t/messages", "200")
}

func TestAHostDenyAmongAnonymousHTTPCallers(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs several loopback addresses")
	}
	t.Parallel()
	s := startOptional(t, "security.admin-port=protected")
	s.topic("t")
	check(s.send(s.ops, "t", nil)) // browsing an empty topic reads nothing
	get := func(host byte, path string, want int) io.Reader {
		t.Helper()
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, host)}}
		transport := http.Transport{TLSClientConfig: s.tls(), DialContext: dialer.DialContext, DisableKeepAlives: true}
		response := must(transport.RoundTrip(must(http.NewRequestWithContext(s.ctx, "GET", "https://"+s.Admin+path, nil))))
		t.Cleanup(func() { response.Body.Close() })
		if response.StatusCode != want {
			t.Errorf("%s from 127.0.0.%d: got %d, want %d", path, host, response.StatusCode, want)
		}
		return response.Body
	}
	const messages = "/api/v1/topics/t/messages"
	tail := get(2, "/api/v1/topics/t/tail", http.StatusOK)
	s.addACLs("deny User:ANONYMOUS read on topic:t from 127.0.0.2", "deny User:* describe on cluster from 127.0.0.3")
	get(2, messages, http.StatusForbidden)
	if _, err := io.ReadAll(tail); err != nil {
		t.Errorf("the tail did not end: %v", err)
	}
	get(2, "/metrics", http.StatusOK)
	get(3, "/metrics", http.StatusForbidden)
	get(3, "/healthz", http.StatusOK)
	get(3, messages, http.StatusOK)
	get(4, messages, http.StatusOK)
}

func TestADenyStopsAnAnonymousClientsCronSchedule(t *testing.T) {
	t.Parallel()
	s := startOptional(t)
	s.topic("t")
	s.addACLs("deny User:* all on topic:other")
	s.expectSkippedRuns(s.client(), "deny User:ANONYMOUS write on topic:t from 127.0.0.1")
}
