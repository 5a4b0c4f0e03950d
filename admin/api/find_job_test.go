package api

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

const frequentRetention = "storage.retention-interval=1s"

// reject leases jobs of topic t and rejects them.
func (u *user) reject(group string, count int) {
	u.Helper()
	for _, job := range u.lease(group, "t", count) {
		u.expect(settling(group, job, "reject"), "204")
	}
}

// archive lets retention empty topic t, which moves its dead jobs to the archive.
func (u *user) archive() {
	u.Helper()
	u.expect(`PATCH /topics/t?allow_data_loss=true {"set":{"retention.ms":"1s"}}`, "200")
	u.await("GET /topics/t/messages", `200 "items":\[\]`, `200 "items":\[{`)
	u.expect(`PATCH /topics/t {"set":{"retention.ms":"1d"}}`, "200")
}

func TestAnArchivedJobIsReadWithAccessToItsOwnTopicOnly(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "admin")
	must(0, os.WriteFile(file, []byte("ops:"+secret), 0o600))
	ops := userOf(t, processtest.Start(t, "security.admin-file="+file, frequentRetention)).as("ops", secret)
	userWith := func(name, permission string) *user {
		u := ops.as(name, decode[Secret](ops, `POST /users {"name":"`+name+`"}`).Secret)
		ops.expect(`PATCH /principals/user:`+name+` {"grant":["`+permission+` on topic:t","join on group:g"]}`, "204")
		return u
	}
	shop, viewer := userWith("shop", "consume"), userWith("viewer", "see")
	ops.expect(`POST /topics {"name":"t","partitions":1,"settings":{"dedup.window.ms":"0"}}`, "201")
	ops.expect(`POST /topics/t/messages {"messages":[{"value":"done"},`+
		`{"id":"order-7","key":"k","value":"lamp","headers":[{"key":"task_id","value":"task-7"}]}]}`, "200")
	shop.expect(settling("g", shop.lease("g", "t", 1)[0], "ack"), "204")
	shop.reject("g", 1)
	ops.archive()

	shop.expect("GET /groups/g/dead", `200 .*"base":1,"next":2`)
	shop.expect("GET /topics/t/messages/0/1", "200 lamp$")
	shop.expect("GET /topics/t/messages/0/0", "404")
	for _, job := range []string{"0/1", "search/order-7", "search/task-7"} {
		shop.expect("GET /groups/g/jobs/t/"+job, `200 .*"state":"dead".*"message":{"partition":0,"offset":1,.*`+
			`"key":"k","value":"lamp","headers":\[{"key":"task_id","value":"task-7"},{"key":"mq-id","value":"order-7"}\]`)
	}
	shop.expect("GET /groups/g/failed?id=task-7", `200 .*"store":"archive".*"value":"lamp"`)
	viewer.expect("GET /groups/g/failed", `200 {"items":\[\],"missing":".*consume`)
	viewer.expect("GET /topics/t/messages/0/1", "403")
	viewer.expect("GET /groups/g/jobs/t/0/1", `200 .*"state":"dead".*"error":"lamp"}`)
}

func TestALookupOnAReadOnlyPortHidesTheMessage(t *testing.T) {
	t.Parallel()
	node := processtest.Start(t, "admin.anonymous=view")
	u := newUserWith(t, node.Address)
	u.expect(`POST /topics {"name":"t","partitions":1}`, "201")
	u.expect(`POST /topics/t/messages {"messages":[{"id":"i","value":"a"}]}`, "200")
	u.reject("g", 1)
	for _, job := range []string{"0/0", "id/i"} {
		u.expect("GET /groups/g/jobs/t/"+job, `200 .*"message":.*"value":"a"`)
		userOf(t, node).expect("GET /groups/g/jobs/t/"+job, `200 .*"state":"dead".*"error":"a"}`)
	}
}
