package security

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/bench/link"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access/accesstest"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

var everyGrant = []string{"produce on topic:*", "consume on topic:*", "manage on topic:*", "join on group:*",
	"manage on group:*", "operate on cluster", "manage on cluster", "secure on cluster"}

func (s *fixture) addACLs(acls ...string) {
	check(s.ops.Admin().AlterAccess(s.ctx, accesstest.Changes(proto.AccessOpAddACL, acls...)...))
}

func (s *fixture) expectDenied(want bool, l *link.Link, requests ...proto.Message) {
	s.Helper()
	for _, m := range requests {
		if text, code := s.ask(l, m); denied(code) != want {
			s.Errorf("%v: got %v (%s), want denied=%v", m.Command(), code, text, want)
		}
	}
}

func TestEveryCommandObeysACLs(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	operations := map[string]string{"see": "describe", "produce": "write", "consume": "read", "join": "read",
		"manage": "all", "operate": "all", "secure": "alter"}
	for _, info := range proto.Commands() {
		name, grants := info.Name, needed(info.Command.Need(), info.Name)
		if !info.Request || grants == nil || info.Command == proto.CommandListGroups {
			continue
		}
		request := requests(name, s.topic(name))[info.Command]
		if request == nil {
			request = proto.NewRequest(info.Command)
		}
		for i, grant := range grants {
			permission, object, _ := strings.Cut(grant, " ")
			if info.Command == proto.CommandDeleteOffsets && permission == "see" {
				permission = "consume" // as with Kafka's OffsetDelete, an ACL must allow Read
			}
			user, rule := fmt.Sprint(name, i), " "+operations[permission]+" "+object
			s.addACLs("deny User:"+user+rule, "allow User:"+name+rule)
			s.expectDenied(true, s.user(user, everyGrant...), request)
		}
		s.expectDenied(false, s.user(name), request)
	}
}

func TestAnACLAllowsOnlyItsPartOfManage(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	operations := []string{"create", "alter", "alter_configs", "delete"}
	requests := []proto.Message{&proto.CreateTopicRequest{Name: "t", Partitions: 1}, &proto.AlterTopicRequest{Name: "t", Partitions: 2},
		&proto.AlterTopicRequest{Name: "t", Unset: []string{"retention.ms"}}, &proto.DeleteTopicRequest{Name: "t"}}
	for i, operation := range operations {
		s.addACLs("allow User:" + operation + " " + operation + " on topic:t")
		l := s.user(operation)
		for j, m := range requests {
			s.expectDenied(i != j, l, m)
		}
	}
}

func TestADenyStopsOpenConnections(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	for _, command := range []proto.Command{proto.CommandSubscribe, proto.CommandFetch, proto.CommandLease,
		proto.CommandJoinGroup, proto.CommandProduce} {
		name := command.String()
		request, l := requests(name, s.topic(name))[command], s.user(name, everyGrant...)
		s.expectDenied(false, l, request)
		s.addACLs("deny User:* all on topic:" + name + " from 127.0.0.1")
		if command == proto.CommandProduce {
			s.expectDenied(true, l, request)
		} else {
			s.awaitEnd(l, "a read permission was revoked")
		}
	}
}

func TestADenyCoversIndirectAccess(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	payroll, dead := s.topic("payroll"), s.topic("dead")
	s.addACLs("deny User:reader read on topic:payroll", "deny User:writer write on topic:payroll",
		"deny User:writer write on transactional_id:*", "deny User:writer describe_configs on topic:payroll")
	reader, writer := s.user("reader", everyGrant...), s.user("writer", everyGrant...)
	redirect := []proto.TopicConfig{{Key: "dead.letter.topic", Value: "dead"}}
	s.expectDenied(true, reader, &proto.AlterTopicRequest{TopicID: payroll, Set: redirect},
		&proto.AlterQueueRequest{Group: "g", Set: redirect}, &proto.DescribeScheduledRequest{TopicID: payroll, MessagesMax: 1},
		&proto.ExportJobsRequest{Group: "g", TopicID: payroll, Archive: true})
	if text, _ := s.ask(reader, join("g", ".*")); strings.Contains(text, "payroll") || !strings.Contains(text, "dead") {
		t.Errorf("the pattern was assigned %s, want only the topic dead", text)
	}

	s.expectDenied(true, s.user("tenant", "manage on topic:payroll", "produce on topic:dead"),
		&proto.AlterTopicRequest{TopicID: payroll, Set: redirect})
	s.expectDenied(false, writer, &proto.AlterTopicRequest{TopicID: payroll, Set: redirect})
	s.awaitEnd(reader, "a read permission was revoked")
	s.addACLs("deny User:later read on topic:payroll")
	s.expectDenied(true, s.user("later", everyGrant...), requests("dead", dead)[proto.CommandFetch],
		&proto.AlterTopicRequest{Name: "payroll", Unset: []string{"dead.letter.topic"}})

	var b proto.BatchBuilder
	check(b.Append(&proto.Record{Headers: []proto.Header{{Key: []byte(proto.HeaderTopic), Value: []byte("payroll")}}}))
	s.expectDenied(true, writer, &proto.ProduceRequest{TopicID: dead, LeaderEpoch: -1, Acks: proto.AcksDurable, Batch: must(b.Build())},
		&proto.AlterScheduleRequest{TopicID: payroll}, &proto.InitTransactionRequest{Name: "n", TimeoutMs: 60_000},
		&proto.DescribeTopicRequest{Name: "payroll"})
}

func TestACLsOnTheAdminPort(t *testing.T) {
	t.Parallel()
	s := prepare(t).start("security.admin-port=protected")
	s.topic("t")
	s.user("app")
	expect := func(allowed bool) {
		t.Helper()
		for _, route := range []string{"GET /metrics", "GET /api/v1/topics/t/messages", "POST /api/v1/topics/t/messages"} {
			for _, login := range [][]string{{"app", secret}, {"", "", "shop"}} {
				method, path, _ := strings.Cut(route, " ")
				r := must(http.NewRequestWithContext(s.ctx, method, "https://"+s.Admin+path, strings.NewReader(`{"messages":[{"value":"v"}]}`)))
				r.Header.Set("Content-Type", "application/json")
				if code, body := s.do(r, login[0], login[1], login[2:]...); allowed && code >= 300 || !allowed && code != http.StatusForbidden {
					t.Errorf("%s as %q: got %d, want allowed=%v: %.200s", route, login[0], code, allowed, body)
				}
			}
		}
	}
	s.addACLs("allow User:* all on cluster", "allow User:app all on topic:t from 127.0.0.1", "allow User:CN=shop all on topic:t",
		"deny User:* all on topic:t from 127.0.0.2", "deny User:* all on cluster from 127.0.0.2")
	check(s.send(s.ops, "t", nil))
	expect(true)
	// This is how the API connects for a caller on another host.
	for _, login := range []pulsemq.ClientOption{pulsemq.ClientUser("app", secret), s.certificate("shop", year)} {
		s.says(s.send(s.client(login, pulsemq.ClientName(core.APIClientPrefix+"127.0.0.2")), "t", nil), "an ACL denies it")
	}
	s.addACLs("deny User:* read on topic:t", "deny User:* write on topic:t", "deny User:* describe on cluster from 127.0.0.1")
	expect(false)
}

// The API shares one client among a user's addresses from the ninth on.
func TestAHostDenyAmongManyHTTPCallers(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs several loopback addresses")
	}
	t.Parallel()
	s := prepare(t).start("security.admin-port=protected")
	s.topic("t")
	s.user("app", "consume on topic:t")
	get := func(host byte, route string, want int) io.Reader {
		t.Helper()
		r := must(http.NewRequestWithContext(s.ctx, "GET", "https://"+s.Admin+"/api/v1/topics/t/"+route, nil))
		r.SetBasicAuth("app", secret)
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, host)}}
		response := must((&http.Transport{TLSClientConfig: s.tls(), DialContext: dialer.DialContext, DisableKeepAlives: true}).RoundTrip(r))
		t.Cleanup(func() { response.Body.Close() })
		if response.StatusCode != want {
			t.Errorf("%s from 127.0.0.%d: got %d, want %d", route, host, response.StatusCode, want)
		}
		return response.Body
	}
	s.addACLs("deny User:* all on topic:* from 127.0.0.99")
	for host := range byte(12) {
		get(host+1, "messages", http.StatusOK)
	}
	get(99, "messages", http.StatusForbidden)
	tail := get(12, "tail", http.StatusOK)
	s.addACLs("deny User:app all on topic:t from 127.0.0.12")
	get(12, "messages", http.StatusForbidden)
	if _, err := io.ReadAll(tail); err != nil {
		t.Errorf("the tail did not end: %v", err)
	}
	get(11, "messages", http.StatusOK)
}

func TestADenyClosesAGroupsDeadLetterTopic(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	fetch := requests("dead", s.topic("dead"))[proto.CommandFetch]
	s.expectDenied(false, s.user("owner", everyGrant...),
		&proto.AlterQueueRequest{Group: "g", Set: []proto.TopicConfig{{Key: "dead.letter.topic", Value: "dead"}}})
	s.addACLs("deny User:* read on topic:payroll")
	s.expectDenied(true, s.user("app", everyGrant...), fetch,
		&proto.AlterQueueRequest{Group: "g", Unset: []string{"dead.letter.topic"}})
	s.expectDenied(false, s.user("named", "consume on topic:dead"), fetch)
}

func TestACronScheduleSkipsRunsWhileItsCreatorIsDenied(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	s.topic("t")
	s.user("app", everyGrant...)
	s.expectSkippedRuns(s.client(pulsemq.ClientUser("app", secret)), "deny User:* write on topic:t from 127.0.0.1")
}

func TestARevocationCanStopACronSchedule(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	s.topic("t")
	s.user("app", "manage on topic:t", "produce on topic:t")
	s.expectNoRunsBetween(s.client(pulsemq.ClientUser("app", secret)),
		func() { s.change(proto.AccessOpRevoke, "user:app", "produce on topic:t") },
		func() { s.change(proto.AccessOpGrant, "user:app", "produce on topic:t") })
}

// expectSkippedRuns checks that a client's cron schedule for the topic t runs only without a deny.
func (s *fixture) expectSkippedRuns(creator *pulsemq.Client, deny string) {
	s.expectNoRunsBetween(creator, func() { s.addACLs(deny) }, func() {
		check(s.ops.Admin().AlterAccess(s.ctx, accesstest.Changes(proto.AccessOpRemoveACL, deny)...))
	})
}

// expectNoRunsBetween checks that one change of access stops such a schedule, and another resumes it.
func (s *fixture) expectNoRunsBetween(creator *pulsemq.Client, deny, allow func()) {
	set := func(c *pulsemq.Client, name string) {
		must(c.Admin().SetSchedule(s.ctx, pulsemq.Schedule{Name: name, Cron: "* * * * * *",
			Message: pulsemq.Message{Topic: "t", Value: []byte(name)}}))
	}
	set(creator, "app")
	deny()
	set(s.ops, "ops") // its runs all come after the deny
	consumer, runs := must(s.ops.NewConsumer()), ""
	check(consumer.AssignTopic(s.ctx, "t", pulsemq.StartEarliest()))
	await := func(text string, count int) {
		for strings.Count(runs, text) < count {
			for _, r := range must(consumer.Poll(s.ctx)) {
				runs += " " + string(r.Value)
			}
		}
	}
	if await("ops", 3); strings.Contains(runs, "ops app") {
		s.Fatalf("the schedule ran after the deny:%s", runs)
	}
	allow()
	await("ops app", 1)
}
