package api

import "testing"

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
	u.expect("GET /dead-letters", `200 .*"waiting":0,"replayed":3,"maybe_replayed":0,"discarded":0`)
}
