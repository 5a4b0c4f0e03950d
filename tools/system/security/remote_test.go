package security

import (
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/bench/link"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// A topic's manager may flush it. Resuming deletes keys, so it needs the cluster's manager.
func TestOnlyTheClustersManagerResumesUploads(t *testing.T) {
	t.Parallel()
	s := prepare(t).start("remote.storage.enable=true")
	s.topic("own")
	s.topic("other")
	owner, manager := s.user("owner", "manage on topic:own"), s.user("manager", "manage on cluster")
	expect := func(l *link.Link, m proto.Message, want proto.Code) string {
		t.Helper()
		text, code := s.ask(l, m)
		if code != want {
			t.Errorf("%+v returns %v (%s), want %v", m, code, text, want)
		}
		return text
	}
	expect(owner, &proto.AlterRemoteRequest{Topic: "own"}, proto.CodeNone)
	expect(owner, &proto.AlterRemoteRequest{}, proto.CodeNotAllowed)
	expect(owner, &proto.DescribeRemoteRequest{Topic: "__groups"}, proto.CodeNotAllowed)
	if listed := expect(owner, &proto.DescribeRemoteRequest{}, proto.CodeNone); !strings.Contains(listed, "own") ||
		strings.Contains(listed, "other") || strings.Contains(listed, "__groups") {
		t.Errorf("the list must have only the owner's topic: %s", listed)
	}
	for object, topic := range map[string]string{"topic:own": "own", "cluster:remote": ""} {
		resume := &proto.AlterRemoteRequest{Action: proto.RemoteActionResume, Topic: topic}
		expect(owner, resume, proto.CodeNotAllowed)
		expect(manager, resume, proto.CodeNone)
		processtest.Eventually(t, func() bool {
			return slices.ContainsFunc(strings.Split(s.audit(), "\n"), func(line string) bool {
				return strings.Contains(line, "user:manager") && strings.Contains(line, object) &&
					strings.Contains(line, "resume")
			})
		})
	}
}
