package api

import (
	"fmt"
	"testing"
	"time"
)

func TestMessagesHaveIDsExpiryPrioritiesAndDelays(t *testing.T) {
	u := newUser(t)
	const send = `POST /topics/t/messages {"messages":`
	u.expect(`POST /topics {"name":"t","settings":{"dedup.window.ms":"1h"}}`, "201")
	u.expect(send+`[{"value":"first","id":"i","priority":2,"ttl_seconds":3600}]}`, "200")
	u.expect(send+`[{"value":"again","id":"i"}]}`, `200 .*"offset":0,.*"duplicate":true`)
	u.expect(send+`[{"value":"stale","expires_at":"2020-01-01T00:00:00Z"}]}`, "200")
	u.expect("GET /topics/t/messages",
		`200 .*"first".*"mq-expires-at".*"mq-priority","value":"2".*"looked":1,`)
	u.expect(send+`[{"value":"later","delay_seconds":0.05}]}`, `200 .*"scheduled":true`)
	if jobs := u.lease("g", "t", 2); *jobs[0].Text != "first" || *jobs[1].Text != "later" {
		t.Errorf("the jobs are %s and %s", *jobs[0].Text, *jobs[1].Text)
	}
	for _, wrong := range []string{`"priority":4`, `"delay_seconds":-1`, `"delay_seconds":1e30`,
		`"deliver_at":"soon"`, `"deliver_at":"2200-01-01T00:00:00Z"`,
		`"ttl_seconds":1,"expires_at":"2100-01-01T00:00:00Z"`} {
		u.expect(send+"[{"+wrong+"}]}", "422")
	}
}

func TestScheduledMessagesAreListedAndCanceled(t *testing.T) {
	u := newUser(t)
	const cancel = "POST /topics/t/scheduled/cancel "
	u.expect(`POST /topics {"name":"t"}`, "201")
	u.expect("GET /topics/t/schedules", `200 {"waiting":0,.*"items":\[\]`)
	u.expect("GET /topics/typo/scheduled", "404")
	u.expect(`POST /topics/t/messages {"messages":[{"key":"k","value":"c","delay_seconds":9000},
		{"key":"k","value":"a","delay_seconds":3000},{"id":"i","delay_seconds":6000}]}`, "200")
	u.await("GET /overview", `200 .*"name":"t","partitions":1,"size_bytes":[1-9]\d*,"scheduled":3`,
		`200 "name":"t","partitions":1,`)
	u.expect(cancel+`{"key":"k"}`, `200 {"count":{"matches":2,"looked":3,"complete":true}`)
	u.expect(cancel+`{"key":"k","id":"i"}`, "422")
	first := decode[List[NewMessage]](u, "GET /topics/t/scheduled?limit=1")
	u.expect("GET /topics/t/scheduled?after="+first.Next,
		`200 {"items":\[{[^}]*"id":"i",.*"value":"c"`)
	u.expect(cancel+`{"key_base64":"aw==","execute":true}`, "200")
	u.expect(cancel+`{"id":"i"}`, `200 {"count":{"matches":1,"looked":1,`)
	u.expect(cancel+`{"id":"i","execute":true}`, "200")
	u.expect("GET /topics/t/scheduled", `200 {"items":\[\]}`)

	u.expect(`POST /topics/t/schedules {"name":"s","cron":"often","message":{}}`, "422")
	u.expect(`POST /topics/t/schedules {"name":"s","cron":"0 9 * * *","time_zone":"Asia/Tokyo",
		"catch_up":"all","message":{"value":"v"}}`, `200 .*T00:00:00Z`)
	u.expect("DELETE /topics/t/schedules/s", `200 .*"executed":false`)
	u.expect("GET /topics/t/schedules/s", `200 .*"catch_up":"all","message":{"value":"v"}`)
	u.expect("DELETE /topics/t/schedules/s?execute=true", "200")
	u.expect("GET /topics/t/schedules/s", "404")
}

func TestAScheduledMessageRunsNowAndOthersStayScheduled(t *testing.T) {
	u := newUser(t)
	const run = "POST /topics/t/scheduled/run "
	u.expect(`POST /topics {"name":"t","partitions":1}`, "201")
	u.expect(`POST /topics/t/messages {"messages":[{"id":"sent","value":"now"},
		{"id":"sent","delay_seconds":3000},{"key":"shared","value":"stays","delay_seconds":4000},
		{"key":"shared","id":"i","value":"a","priority":2,"delay_seconds":5000},
		{"key":"k","value":"b","delay_seconds":6000}]}`, "200")
	u.expect(run+`{"key":"k","id":"i"}`, "422 .*exactly one")
	u.expect(run+`{"key":"shared","execute":true}`, "409 .*2 scheduled messages")
	u.expect(run+`{"id":"sent","execute":true}`, "409 .*stays scheduled")
	u.expect(run+`{"id":"i"}`, `200 .*"executed":false`)
	for _, which := range []string{`"id":"i"`, `"key":"k"`} {
		u.expect(run+`{"execute":true,`+which+`}`, `200 .*"executed":true`)
		u.expect(run+`{"execute":true,`+which+`}`, "404")
	}
	u.await("GET /topics/t/messages?from=start",
		`200 .*"now".*"key":"shared","value":"a".*"mq-priority","value":"2".*"value":"b".*"looked":3,`, `200 "looked":[12],`)
	u.expect("GET /topics/t/scheduled", `200 {"items":\[{[^}]*"id":"sent"[^}]*},{[^}]*"stays"[^}]*}\]}`)
}

func TestADueTimeSelectsTheMessageToRunAndACancelCountsOnRequest(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /topics {"name":"t","partitions":1}`, "201")
	u.expect(`POST /topics/t/messages {"messages":[{"key":"k","delay_seconds":3000},
		{"key":"k","value":"a","delay_seconds":4000},{"value":"b","delay_seconds":4000}]}`, "200")
	listed := decode[List[NewMessage]](u, "GET /topics/t/scheduled").Items
	for i, key := range []string{"k", ""} {
		run := fmt.Sprintf(`POST /topics/t/scheduled/run {"key":%q,"due":%q,"execute":true}`, key,
			listed[i+1].DeliverAt.Format(time.RFC3339Nano))
		u.expect(run, `200 .*"executed":true`)
		u.expect(run, "404")
	}
	const cancel = `POST /topics/t/scheduled/cancel {"key":"k","count":true,"execute":true}`
	u.expect(cancel, `200 {"count":{"matches":1,"looked":1,"complete":true},"executed":true`)
	u.expect(cancel, `200 {"count":{"matches":0,`)
}
