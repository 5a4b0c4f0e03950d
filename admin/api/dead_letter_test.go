package api

import (
	"fmt"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestDeadLettersAreListedAndDiscardedOneByOne(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /queues {"name":"t","group":"g","partitions":1}`, "201")
	u.expect(`POST /queues {"name":"t","group":"healthy"}`, "20[01]")
	u.produce("t", "a", "b", "c")
	for _, job := range u.lease("g", "t", 3) {
		u.expect(settling("g", job, "reject"), "204")
	}
	u.await("GET /dead-letters", `200 "records":3`, fewerThanThree)
	const discard, list = `POST /dead-letters/t.dead/discard `, "GET /dead-letters/t.dead/messages"
	u.expect(discard+`{}`, `200 .*"records":3,"executed":false`)
	for _, records := range []string{"1", "0"} {
		u.expect(discard+`{"filters":{"message":"0@1"},"execute":true}`, `200 .*"records":`+records+`,"executed":true`)
	}
	u.expect("GET /queues", `200 .*"group":"g".*"dead_lettered":2.*"group":"healthy".*"dead_lettered":0`)
	u.expect(list+"?limit=2", `200 .*"position":"0@0","state":"waiting".*"position":"0@1","state":"discarded".*"next":"0@1"`)
	u.expect(list+"?after=0@0&filter=state=waiting&filter=group=g", `200 .*"items":\[{"position":"0@2"`)
	u.expect(list+"?filter=state=gone", `422 .*waiting, replayed or discarded`)
	u.replay(`POST /dead-letters/t.dead/replay {"execute":true}`, "2")
	u.replay(`POST /dead-letters/t.dead/replay {"execute":true,"again":true,"filters":{"state":"discarded"}}`, "1")
	u.expect("GET /dead-letters", `200 .*"waiting":0,"replayed":3,"discarded":0`)
}

func TestALookupFollowsTheStateOfTheDeadLetter(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /queues {"name":"t","group":"g","partitions":1}`, "201")
	u.produce("t", "a", "b", "c")
	for _, job := range u.lease("g", "t", 3) {
		u.expect(settling("g", job, "reject"), "204")
	}
	u.await("GET /dead-letters", `200 .*"records":3,"waiting":3`, fewerThanThree)
	u.replay(`POST /dead-letters/t.dead/replay {"execute":true,"filters":{"text":"a"}}`, "1")
	client := must(pulsemq.Connect(u.Context(), u.brokers))
	defer client.Close()
	must(client.Admin().DiscardDeadLetter(u.Context(), "t.dead", 0, 1))
	for offset, state := range []string{"replayed", "discarded", "dead"} {
		u.await(fmt.Sprint("GET /groups/g/jobs/t/0/", offset), `200 "state":"`+state+`".*"dead_letter":`,
			`200 "state":"dead".*"error":".","message"`) // until the broker has settled the job
	}
}

func TestTheLargestJobsAreReplayed(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /queues {"name":"t","group":"g","partitions":1}`, "201")
	client := must(pulsemq.Connect(u.Context(), u.brokers))
	defer client.Close()
	compressing := must(client.NewProducer(pulsemq.ProducerCompression(pulsemq.CompressionGzip)))
	must(compressing.Send(u.Context(), &pulsemq.Message{Topic: "t", Value: make([]byte, 1<<20)}))
	// With the batch's header, this job is within a few bytes of max.message.bytes.
	must(must(client.NewProducer()).Send(u.Context(), &pulsemq.Message{Topic: "t", Value: make([]byte, 1<<20-75)}))
	u.produce("t", "small")
	worker := must(client.NewQueueConsumer("g", pulsemq.QueueTopics("t")))
	for range 3 {
		must(0, must(worker.Poll(u.Context())).Reject("no").Wait(u.Context()))
	}
	must(0, worker.Close(u.Context()))
	u.await("GET /dead-letters", `200 .*"records":3,"waiting":3`, fewerThanThree)
	started := decode[Replay](u, `POST /dead-letters/t.dead/replay {"execute":true}`)
	u.await("GET /replays/"+started.ID, `200 "state":"failed".*"records":2,.*"blocked":1.*offset 0 .*raise its max.message.bytes`,
		`200 "state":"running"`)
	must(client.Admin().AlterTopic(u.Context(), "t", pulsemq.TopicChange{Set: map[string]string{"max.message.bytes": "2MiB"}}))
	u.replay(`POST /dead-letters/t.dead/replay {"execute":true}`, "1")
}
