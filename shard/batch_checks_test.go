package shard_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// validateWithin returns the response to a dry run, and requires it within a time. No RPC may follow the response.
func (s harmScene) validateWithin(limit time.Duration, requests []proto.Message) mail.Response {
	s.T.Helper()
	b := s.batchOf(requests)
	b.ValidateOnly, b.TimeoutMs = true, 15_000
	responses := s.Ask(mail.Request{Kind: mail.RequestAdmin, Body: b})
	wait := func(d time.Duration) {
		for range d / (50 * time.Millisecond) {
			s.Clock.Advance(50 * time.Millisecond)
			s.RunUntilIdle()
			responses = append(responses, s.Responses()...)
		}
	}
	if wait(limit); len(responses) != 1 {
		s.T.Fatalf("got %d responses after %v, want 1", len(responses), limit)
	}
	s.Intercept = func(m *mail.Message) bool {
		if m.Kind == mail.MessageCountHarm || m.Kind == mail.MessageCheckFilter {
			s.T.Error("the checks continue after the response")
		}
		return false
	}
	if wait(3 * time.Second); len(responses) != 1 {
		s.T.Fatalf("got %d responses, want 1", len(responses))
	}
	return responses[0]
}

func TestUnavailableTopicsDelayABatchOnlyOnce(t *testing.T) {
	const unavailable, tooShort = "a partition is unavailable", "the request's timeout is too short"
	for _, c := range []struct {
		offline       int
		healthyResult string
	}{{3, "delete up to 30 stored messages"}, {60, "delete up to 30 stored messages"}, {150, tooShort}} {
		t.Run(fmt.Sprint(c.offline), func(t *testing.T) {
			s, offline := newHarmScene(t, ""), map[core.PartitionID]bool{}
			s.stream()
			var requests []proto.Message
			for i := range c.offline {
				topic := s.Create(fmt.Sprint("offline", i), 2) // one partition is not on the metadata's shard
				offline[topic.Partitions[0].ID], offline[topic.Partitions[1].ID] = true, true
				requests = append(requests, &proto.AlterTopicRequest{Name: topic.Name, Set: []proto.TopicConfig{{Key: "retention.ms", Value: "1h"}}})
			}
			s.Intercept = func(m *mail.Message) bool { return m.Kind == mail.MessageCountHarm && offline[m.Partition] }
			a := s.validateWithin(8*time.Second, append(requests, harmRequest("retention.ms=1h", false, false)))
			if a.Err != nil {
				t.Fatal(a.Err)
			}
			problems := a.Body.(*proto.ApplyChangesResponse).Problems
			if len(problems) != c.offline+1 {
				t.Fatalf("got %d problems, want one for each of the %d items", len(problems), c.offline+1)
			}
			for i, p := range problems[:min(c.offline, 100)] {
				if !strings.HasSuffix(p.Error.Text, unavailable) {
					t.Errorf("the problem of item %d is %q, want %q", i, p.Error.Text, unavailable)
				}
			}
			if got := problems[c.offline].Error.Text; !strings.HasSuffix(got, c.healthyResult) {
				t.Errorf("the healthy topic's problem is %q, want %q", got, c.healthyResult)
			}
		})
	}
}

func TestTheFilterChecksOfABatchEndAtItsDeadline(t *testing.T) {
	for groups, timesOut := range map[int]bool{40: false, 200: true} {
		s := newHarmScene(t, "")
		setFilters := func(filter string) (requests []proto.Message) {
			for i := range groups {
				requests = append(requests, &proto.AlterQueueRequest{Group: fmt.Sprint("g", i), Set: []proto.TopicConfig{{Key: "filter", Value: filter}}})
			}
			return requests
		}
		s.wantProblems(s.batchOf(setFilters("key=a")))
		lost := 0
		s.Intercept = func(m *mail.Message) bool {
			if m.Kind == mail.MessageCheckFilter {
				lost++
			}
			return m.Kind == mail.MessageCheckFilter
		}
		err := s.validateWithin(17*time.Second, setFilters("key=b")).Err
		if lost == 0 || timesOut != (err != nil) || timesOut && err.Code != proto.CodeTimedOut {
			t.Errorf("with %d groups and %d lost checks, the error is %v, want a timeout: %v", groups, lost, err, timesOut)
		}
	}
}
