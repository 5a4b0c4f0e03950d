package api

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func (u *user) lease(group, topic string, count int) (jobs []Job) {
	u.Helper()
	for len(jobs) < count {
		more := decode[List[Job]](u, fmt.Sprintf(
			`POST /groups/%s/lease {"topic":%q,"max":%d,"wait_seconds":30,"lease_seconds":600}`,
			group, topic, count-len(jobs))).Items
		if jobs = append(jobs, more...); len(more) == 0 {
			u.Fatalf("%d of %d jobs have come", len(jobs), count)
		}
	}
	return jobs
}

func settling(group string, job Job, outcome string) string {
	return fmt.Sprintf(`POST /groups/%s/settle {"jobs":[{"receipt":%q,"outcome":%q,"reason":%q}]}`,
		group, job.Receipt, outcome, *job.Text)
}

func TestJobsAreLeasedAndSettled(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /topics {"name":"t","settings":{"queue.backoff.ms":"1ms"}}`, "201")
	u.expect(`POST /groups/g/lease {"topic":"typo"}`, "404")
	u.produce("t", "a", "b", "c")
	a := u.lease("g", "t", 1)[0]
	u.expect(settling("other", a, "ack"), `409 .*LEASE_LOST`)
	u.expect(settling("g", a, "extend"), "204")
	u.expect(settling("g", a, "ack"), "204")
	u.expect(settling("g", a, "ack"), `409 .*body.jobs\[0\]`)
	u.expect("GET /groups/g", `200 .*"queue":{"available":2,"leased":0`) // none is leased ahead

	two := u.lease("g", "t", 2)
	u.expect(settling("g", two[0], "reject"), "204")
	u.expect(settling("g", two[1], "release"), "204")
	u.expect(`POST /groups/g/lease {"topic":"t","lease_seconds":1,"wait_seconds":30}`,
		`200 .*"attempt":1,.*"value":"c"`)
	again := u.lease("g", "t", 1)[0] // once that lease has run out
	u.expect(settling("g", again, "nack"), "204")
	if third := u.lease("g", "t", 1)[0]; again.Attempt != 2 || third.Attempt != 3 {
		t.Errorf("attempts are %d and %d", again.Attempt, third.Attempt)
	}
	u.await("GET /health", `200 .*"Queue group g has permanently failed jobs"`, healthy)
	u.await("GET /topics/t/groups", `200 .*"backlog":0,`, `200 "backlog":[1-3],`) // neither dead nor leased ones count
	u.expect("GET /groups/g/dead", `200 .*{"topic":"t","partition":0,"base":1,"next":2,"attempt":1,"reason":"b"}`)
	u.expect("GET /groups/typo/dead", "404")
	u.expect("DELETE /topics/t", `200 .*"dead":1`)
	u.expect(`POST /groups/g/seek {"topic":"t","to":"end","force":true}`, `200 .*"forgotten_dead_jobs":1`)
	u.expect(`POST /groups/g/seek {"topic":"t","to":"2","force":true,"execute":true}`, `422 .*has dead jobs before offset 2`)
	u.expect(`POST /groups/g/requeue {}`, `200 {"records":1,"executed":false}`)
	u.expect(`POST /groups/g/requeue {"execute":true}`, `200 {"records":1,"executed":true}`)
	u.expect(settling("g", u.lease("g", "t", 1)[0], "reject"), "204")
	u.expect(`POST /groups/g/discard {}`, `200 {"records":1,"executed":false}`)
	u.expect(`POST /groups/g/discard {"execute":true}`, `200 {"records":1,"executed":true}`)
	u.expect(`POST /groups/g/discard {}`, `200 {"records":0,`)
	u.expect("DELETE /groups/g", `409 .*GROUP_NOT_EMPTY`)
}

func TestTimedOutLeaseRequestDoesNotWithholdJobs(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /topics {"name":"t","settings":{"queue.ack.timeout.ms":"1h"}}`, "201")
	u.expect(`POST /groups/g/lease {"topic":"t","max":5,"wait_seconds":1}`, `200 {"items":\[\]}`)
	u.produce("t", "a", "b")
	for _, job := range u.with("Authorization", "Bearer another").lease("g", "t", 2) {
		if job.Attempt != 1 {
			t.Errorf("attempt %d", job.Attempt)
		}
		u.expect(settling("g", job, "ack"), "409") // the receipt is another caller's
	}
}

func TestWorkersShareJobs(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /topics {"name":"t","partitions":4}`, "201")
	u.produce("t", make([]string, 120)...)
	var seen sync.Map
	var workers sync.WaitGroup
	for range 4 {
		workers.Go(func() {
			for range 10 {
				for _, job := range u.lease("g", "t", 3) {
					if _, twice := seen.LoadOrStore(*job.Key, true); twice {
						t.Errorf("job %s has come twice", *job.Key)
					}
					u.expect(settling("g", job, "ack"), "204")
				}
			}
		})
	}
	workers.Wait()
	u.expect("GET /groups/g", `200 [^[]*"lag":0,`)
}

// fewerThanThree matches GET /dead-letters while three rejected jobs are being dead-lettered.
const fewerThanThree = `200 "records":(0,"waiting":0|1,"waiting":1|2,"waiting":2),"replayed":0`

// replay starts a replay, waits until it has sent a number of messages, and returns its ID.
func (u *user) replay(request, sent string) string {
	u.Helper()
	var started Replay
	must(0, json.Unmarshal([]byte(u.expect(request, "202")[len("202 "):]), &started))
	u.await("GET /replays/"+started.ID, `200 "state":"done".*"records":`+sent+`,"targets"`, `200 "state":"running"`)
	return started.ID
}

func TestReplayedDeadLettersAreCounted(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /topics {"name":"dead"}`, "201")
	u.expect(`POST /topics {"name":"t","settings":{"dead.letter.topic":"dead"}}`, "201")
	u.produce("t", "no address", "too large", "no address")
	for _, job := range u.lease("g", "t", 3) {
		u.expect(settling("g", job, "reject"), "204")
	}
	u.await("GET /dead-letters", `200 .*"records":3,"waiting":3,"replayed":0`, fewerThanThree)
	u.replay(`POST /dead-letters/dead/replay {"execute":true,
		"filters":{"topic":"t","group":"g","reason":"rejected","text":"no address"}}`, "2")
	u.expect("GET /dead-letters", `200 .*"waiting":1,"replayed":2`)
	u.expect("GET /dead-letters/dead",
		`200 .*"letters":2,[^}]*"replayed":2}.*"letters":1,[^}]*"replayed":0}`)
	u.replay(`POST /dead-letters/dead/replay {"execute":true}`, "1")
	u.expect("GET /dead-letters", `200 .*"waiting":0,"replayed":3`)
	u.expect("GET /dead-letters/dead", `200 .*"letters":1,[^}]*"replayed":1}`)
	u.expect(`POST /topics/dead/trim {"before":"1","execute":true}`, "200")
	u.expect("GET /dead-letters", `200 .*"records":2,"waiting":0,"replayed":2,`)
}

func TestDeadLettersAreReplayedByReasonAndOnce(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /topics {"name":"dead"}`, "201")
	u.expect(`POST /topics {"name":"t","settings":{"dead.letter.topic":"dead"}}`, "201")
	u.produce("t", "no address", "too large", "no address")
	for _, job := range u.lease("g", "t", 3) {
		u.expect(settling("g", job, "reject"), "204")
	}
	u.await("GET /dead-letters", `200 .*"sources":\["t"\],"records":3`, fewerThanThree)
	u.expect("GET /dead-letters/dead", `200 [^}]*"text":"no address","letters":2,.*"reasons":2`)
	const replay = `POST /dead-letters/dead/replay {"filters":{"text":"no address"}`
	u.expect(replay+"}", `200 .*"targets":\[{"topic":"t","records":2,"queue_groups":\["g"\]}\].*"executed":false`)
	var id string
	for _, sent := range []string{"2", "0"} {
		id = u.replay(replay+`,"execute":true}`, sent)
	}
	u.with("Authorization", "Bearer another").expect("GET /replays/"+id, "404")
	u.expect("GET /topics/t", `200 .*"records":5,`)

	// Below feature level 9, a replay's progress is a group like any other.
	processtest.Pulsectl(t, u.brokers).Run("group seek " + id + " --topic dead --to end --create --execute")
	u.expect("GET /groups?match=dlq", `200 .*"name":"`+id)
	u.expect(`POST /groups/`+id+`/seek {"topic":"dead","to":"start"}`, `200 .*"from":3,"to":0`)
	u.expect(`POST /groups/`+id+`/seek {"topic":"dead","shift":-1,"execute":true}`,
		`200 .*"from":3,"to":2`)
	u.expect("DELETE /groups/"+id, `200 {"records":1,"executed":false}`)
	u.expect("DELETE /groups/"+id+"?execute=true", "200")
	u.expect(`POST /groups/`+id+`/seek {"topic":"dead","to":"end","execute":true}`, "404")

	u.expect(`POST /dead-letters/t/purge {"execute":true}`, `404 .*is not a dead-letter topic`)
	u.expect(`POST /dead-letters/dead/purge {}`, `200 {"records":3,"executed":false}`)
	u.expect(`POST /dead-letters/dead/purge {"execute":true}`, `200 {"records":3,`)
	u.expect("GET /dead-letters/dead", `200 {"items":\[\]`)
}

func TestLeaseDurationFollowsTheTopicSetting(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /topics {"name":"t","settings":{"queue.ack.timeout.ms":"300ms"}}`, "201")
	u.produce("t", "a")
	u.expect(`POST /groups/g/lease {"topic":"t","wait_seconds":30}`, `200 .*"attempt":1,`)
	// The wait is shorter than the lease that a request would get if the topic were ignored.
	u.expect(`POST /groups/g/lease {"topic":"t","wait_seconds":20}`, `200 .*"attempt":2,`)
}

func TestJobsAreSnoozedListedAndRetriedNow(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /queues {"name":"t","group":"g","settings":{"queue.backoff.ms":"1h"}}`,
		`201 .*"dead_letter_topic":"t.dead"`)
	u.produce("t", "a", "b", "c")
	jobs := u.lease("g", "t", 3)
	u.expect(fmt.Sprintf(`POST /groups/g/settle {"jobs":[{"receipt":%q,"outcome":"nack","reason":"503"},
		{"receipt":%q,"outcome":"release","seconds":604800},{"receipt":%q,"outcome":"reject","seconds":5}]}`,
		jobs[0].Receipt, jobs[1].Receipt, jobs[2].Receipt), `422 .*use nack.*body.jobs\[2\]`)
	u.expect(settling("g", jobs[2], "ack"), "204")
	u.expect("GET /groups/g/retries",
		`200 .*"offset":0,"attempts":1,[^}]*"error":"503"}.*"offset":1,"attempts":0,.*"more":false`)
	u.expect("GET /groups/g/retries?limit=1", `200 .*"more":true`)
	u.expect("DELETE /topics/t", `200 .*"unfinished":\[{"group":"g","jobs":2}\]`)
	u.expect(`POST /groups/g/seek {"topic":"t","to":"end"}`, `200 .*"dropped_jobs":2}`)
	u.expect(`POST /groups/g/seek {"topic":"t","to":"start"}`, `200 .*"rerun_jobs":1}`)
	u.expect(`POST /groups/g/seek {"topic":"t.dead","to":"end","force":true,"execute":true}`, `422 .*does not consume topic t.dead`)

	u.expect(`POST /groups/g/retry {"execute":true}`, `422 .*exactly one of job and all`)
	u.expect(`POST /groups/g/retry {"all":true}`, `200 {"jobs":2,"executed":false}`)
	const job = `{"job":{"topic":"t","partition":0,"offset":%d},"execute":true}`
	u.expect("POST /groups/g/retry "+fmt.Sprintf(job, 2), `422 .*not waiting for a retry`)
	u.expect("POST /groups/g/retry "+fmt.Sprintf(job, 1), `200 {"jobs":1,"executed":true}`)
	if again := u.lease("g", "t", 1)[0]; *again.Text != "b" || again.Attempt != 1 {
		t.Errorf("got attempt %d of %s, want attempt 1 of b", again.Attempt, *again.Text)
	}
	u.expect("POST /groups/g/cancel "+fmt.Sprintf(job, 1), `422 .*is in flight on worker \S+.*cancel the job if it fails`)
	u.expect(`POST /groups/g/cancel {"job":{"topic":"t","partition":0,"offset":1}}`, `422 .*is in flight on worker`)
	u.expect("POST /groups/g/cancel "+fmt.Sprintf(job, 0), `200 {"jobs":1,"executed":true}`)
	u.expect(`POST /topics/t/messages {"messages":[{"value":"later","delay_seconds":3600}]}`, "20")
	u.await("GET /queues",
		`200 .*"ready":0,"in_flight":1,"retrying":0,"dying":0,.*"scheduled":1,.*"dead_lettered":1}`,
		`200 "ready":[0-2],"in_flight":[0-2],"retrying":[0-2],"dying":[01],.*"scheduled":[01],.*"dead_lettered":[01]}`)
	u.expect(`POST /topics/t/scheduled/cancel {"all":true,"id":"x"}`, `422 .*exactly one`)
	u.expect(`POST /topics/t/scheduled/cancel {"all":true}`, `200 .*"matches":1`)
	u.expect(`POST /topics/t/scheduled/cancel {"all":true,"execute":true}`, "200")
	u.expect("GET /topics/t/scheduled", `200 {"items":\[\]`)
}

func TestALateAckCountsUnlessTheJobWasLeasedAgain(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /topics {"name":"t"}`, "201")
	u.produce("t", "a", "b")
	late := u.lease("g", "t", 2)
	u.expect(fmt.Sprintf(`POST /groups/g/settle {"jobs":[{"receipt":%q,"outcome":"extend","seconds":1},
		{"receipt":%q,"outcome":"extend","seconds":1}]}`, late[0].Receipt, late[1].Receipt), "204")
	u.await("GET /groups/g", `200 "queue":{"available":2,"leased":0`,
		`200 "queue":{"available":(0,"leased":2|1,"leased":1)`)
	again := u.lease("g", "t", 1)[0]
	if *again.Text != *late[0].Text { // the leases can expire in either order
		late[0], late[1] = late[1], late[0]
	}
	u.expect(settling("g", late[0], "ack"), `409 .*LEASE_LOST`)
	u.expect(settling("g", late[1], "extend"), `409 .*LEASE_LOST`)
	u.expect(settling("g", late[1], "ack"), "204")
	u.expect(settling("g", again, "ack"), "204")
	u.expect("GET /groups/g", `200 [^[]*"lag":0,`)
}

func TestAMessageReplayedOnItsOwnIsNotReplayedAgain(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /queues {"name":"t","group":"g"}`, "201")
	u.produce("t", "a", "b", "c")
	for _, job := range u.lease("g", "t", 3) {
		u.expect(settling("g", job, "reject"), "204")
	}
	u.await("GET /dead-letters", `200 "records":3`, fewerThanThree)
	const replay = `POST /dead-letters/t.dead/replay `
	u.expect(replay+`{"filters":{"message":"1"}}`, `422 .*PARTITION@OFFSET`)
	u.expect(replay+`{"filters":{"message":"0@3"}}`, `422 .*has no message 0@3`)
	for _, sent := range []string{"1", "0"} {
		u.replay(replay+`{"filters":{"message":"0@1"},"execute":true}`, sent)
	}
	u.expect("GET /dead-letters", `200 .*"waiting":2,"replayed":1`)
	u.expect(replay+`{}`, `200 .*"before":1,"records":2,"targets"`)
	u.replay(replay+`{"execute":true}`, "2")
	u.expect("GET /dead-letters", `200 .*"waiting":0,"replayed":3,`)
	u.expect(replay+`{"filters":{"text":"a"},"again":true}`, `200 .*"repeats":1`)
	u.expect("GET /topics/t", `200 .*"records":6,`)
}

func TestAFullQueueRejectsASendWithoutRetrying(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /queues {"name":"t","partitions":1,"settings":{"retention.bytes":"1MiB"}}`, "201")
	for range 2 {
		u.produce("t", strings.Repeat("a", 600<<10))
	}
	for range 3 { // an error after retries would begin with the delivery timeout
		u.expect(`POST /topics/t/messages {"messages":[{"value":"a"}]}`,
			`507 .*"detail":"topic ..t.. partition 0: STORAGE_FULL: the queue is full`)
	}
	u.expect(`POST /topics/t/trim {"before":"2","execute":true}`, "200")
	u.produce("t", "a")
}
