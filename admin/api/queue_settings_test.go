package api

import (
	"testing"
)

func TestAQueueIsLimitedPausedAndStoppedByItsBreaker(t *testing.T) {
	u := newUser(t)
	const lease, none = `POST /groups/g/lease {"topic":"t","wait_seconds":1}`, `200 {"items":\[\]}`
	u.expect(`POST /topics {"name":"t"}`, "201")
	u.produce("t", "a", "b", "c", "d", "e")
	u.expect("POST /groups/typo/pause", "404")
	u.expect(`PATCH /groups/g/settings {"set":{"max.rate":"fast"}}`, "422")
	u.expect(`PATCH /groups/g/settings {"set":{"max.in.flight":"1"}}`, "204")
	u.expect("GET /groups/g/settings", `200 .*"key":"max.in.flight","value":"1","own":true`)
	job := u.lease("g", "t", 1)[0]
	u.expect(lease, none)

	u.expect("POST /groups/g/pause", "204")
	u.expect(settling("g", job, "ack"), "204")
	u.expect(lease, none)
	u.expect("GET /groups/g", `200 .*"hold":"paused"`)
	u.await("GET /health", `200 .*"Queue group g is paused"`, healthy)
	u.expect(`PATCH /groups/g/settings {"set":{"breaker.failure.percent":"50",
		"breaker.deliveries":"2","breaker.pause.ms":"1h"},"unset":["max.in.flight"]}`, "204")
	u.expect("POST /groups/g/resume", "204")

	for _, job := range u.lease("g", "t", 3) {
		u.expect(settling("g", job, "nack"), "204")
	}
	u.await("GET /health", `503 .*"alarm":"BreakerOpen"`, healthy)
	u.expect("GET /groups/g", `200 .*"hold":"breaker"`)
	u.expect(`PATCH /groups/g/settings {"unset":["breaker.failure.percent"]}`, "204")
	u.await("GET /health", healthy, `503 "alarm":"BreakerOpen"`)
}

func TestAGroupsOnlyTopicCannotBeItsDeadLetterTopic(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /queues {"name":"t","partitions":1,"group":"g"}`, "201")
	u.expect(`PATCH /groups/g/settings {"set":{"dead.letter.topic":"t"}}`, "422 .*consumes no other topic")
	u.expect(`PATCH /groups/g/settings {"set":{"dead.letter.topic":"t.dead"}}`, "204")
}

func TestHTTPWorkerAndDepthFollowTheFilter(t *testing.T) {
	u := newUser(t)
	u.expect(`PATCH /groups/g/settings {"set":{"filter":"key=1*"}}`, "422 .*a wildcard must be a whole word")
	u.expect(`PATCH /groups/g/settings {"set":{"filter":"key=1 or key=3"}}`, "204")
	u.expect(`POST /queues {"name":"t","partitions":1,"group":"g"}`, "201")
	u.produce("t", "a", "b", "c", "d", "e")
	u.expect("GET /groups/g", `200 .*"unfinished":2\b`)
	for i, job := range u.lease("g", "t", 2) {
		if want := []string{"b", "d"}[i]; *job.Text != want {
			t.Errorf("job %d is %q, want %q", i, *job.Text, want)
		}
		u.expect(settling("g", job, "ack"), "204")
	}
	u.expect("GET /groups/g", `200 .*"unfinished":0\b`)
}
