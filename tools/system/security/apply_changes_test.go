package security

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestEveryItemOfABatchNeedsItsPermissions(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	s.topic("orders")
	s.topic("dead")
	redirect := []proto.TopicConfig{{Key: "dead.letter.topic", Value: "dead"}}
	for i, c := range []struct {
		item   proto.ChangeItem
		grants []string
	}{
		{proto.ChangeItem{Op: proto.ChangeOpCreateTopic, Name: "new"}, []string{"manage on topic:new"}},
		{proto.ChangeItem{Op: proto.ChangeOpAlterTopic, Name: "orders", Partitions: 9}, []string{"manage on topic:orders"}},
		{proto.ChangeItem{Op: proto.ChangeOpAlterTopic, Name: "orders", Set: redirect},
			[]string{"manage on topic:orders", "consume on topic:orders", "produce on topic:dead"}},
		{proto.ChangeItem{Op: proto.ChangeOpSetReplicas, Name: "orders", Replicas: 1}, []string{"manage on cluster"}},
		{proto.ChangeItem{Op: proto.ChangeOpAlterQueue, Group: "g", Set: redirect},
			[]string{"manage on group:g", "consume on topic:*", "produce on topic:dead"}},
		{proto.ChangeItem{Op: proto.ChangeOpCheckStartGroup, Name: "orders", Group: "g"}, []string{"join on group:g", "consume on topic:orders"}},
		{proto.ChangeItem{Op: proto.ChangeOpCheckSetSchedule, Name: "orders"}, []string{"manage on topic:orders", "produce on topic:orders"}},
		{proto.ChangeItem{Op: proto.ChangeOpCheckDeleteSchedule, Name: "orders"}, []string{"manage on topic:orders"}},
		{proto.ChangeItem{Op: proto.ChangeOpDeleteTopic, Name: "orders"}, []string{"manage on topic:orders"}},
		{proto.ChangeItem{Op: proto.ChangeOpAlterAccess, Access: &proto.AccessChange{Principal: "role:new"}}, []string{"secure on cluster"}},
	} {
		request := &proto.ApplyChangesRequest{Items: []proto.ChangeItem{c.item}}
		for lacking, grant := range c.grants {
			user := s.user(fmt.Sprintf("lacks-%d-%d", i, lacking), slices.Delete(slices.Clone(c.grants), lacking, lacking+1)...)
			if text, code := s.ask(user, request); code != proto.CodeNotAllowed {
				t.Errorf("%v without %s: %v %s", c.item.Op, grant, code, text)
			}
		}
		if text, code := s.ask(s.user(fmt.Sprint("has-", i), c.grants...), request); code != proto.CodeNone {
			t.Errorf("%v with %q: %v %s", c.item.Op, c.grants, code, text)
		}
	}
}

func TestABatchRevealsNothingAboutHiddenTopics(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	s.topic("shown")
	user := s.user("reviewer", "see on topic:shown")
	request := &proto.ApplyChangesRequest{ValidateOnly: true, Items: []proto.ChangeItem{
		{Op: proto.ChangeOpAlterTopic, Name: "shown", Set: []proto.TopicConfig{{Key: "dead.letter.topic", Value: "hidden"}}},
		{Op: proto.ChangeOpCreateTopic, Name: "hidden"}}}
	before, _ := s.ask(user, request)
	s.topic("hidden")
	if after, code := s.ask(user, request); after != before || code != proto.CodeNotAllowed {
		t.Errorf("the problems show whether a topic exists:\n%s\n%s", before, after)
	}
}

func TestABatchIsAuditedLikeItsSingleRequests(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	items := []proto.ChangeItem{{Op: proto.ChangeOpCreateTopic, Name: "orders"},
		{Op: proto.ChangeOpAlterAccess, Access: &proto.AccessChange{Principal: "role:new"}}}
	s.ask(s.user("reviewer"), &proto.ApplyChangesRequest{Items: items, ValidateOnly: true})
	s.ask(s.user("intruder"), &proto.ApplyChangesRequest{Items: items})
	deployer := s.user("deployer", "manage on topic:*", "secure on cluster")
	s.ask(deployer, &proto.ApplyChangesRequest{Items: items})
	s.ask(deployer, &proto.ApplyChangesRequest{Items: items})
	logged := func(words ...string) bool {
		return slices.ContainsFunc(strings.Split(s.audit(), "\n"), func(line string) bool {
			return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(line, `"`+word+`"`) })
		})
	}
	for _, event := range [][]string{
		{"user:intruder", "denied", "topic:orders"},
		{"user:deployer", "change", "ok", "topic:orders"}, {"user:deployer", "policy", "ok", "role:new"},
		{"user:deployer", "change", "failed", "topic:orders"}, {"user:deployer", "policy", "failed", "role:new"},
	} {
		processtest.Eventually(t, func() error { return processtest.Want(logged(event...), "the audit log lacks %q", event) })
	}
	if logged("user:reviewer", "denied") {
		t.Error("a dry run was audited as a denial")
	}
}
