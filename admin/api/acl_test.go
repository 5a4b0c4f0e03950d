package api

import (
	"encoding/base64"
	"math/rand/v2"
	"testing"
)

func TestACLsAreManagedOverHTTP(t *testing.T) {
	t.Parallel()
	const (
		allow = `{"principal":"User:shop","effect":"allow","operation":"write","resource":"topic","name":"t","prefix":true}`
		deny  = `{"principal":"User:*","effect":"deny","operation":"all","resource":"topic","name":"t"}`
		send  = `POST /topics/t/messages {"messages":[{}]}`
	)
	ops := withLogins(t).as("ops", secret)
	ops.expect(`POST /topics {"name":"t"}`, "201")
	shop := ops.as("shop", decode[Secret](ops, `POST /users {"name":"shop"}`).Secret)

	ops.expect(`PATCH /acls {"create":[`+allow+`,{"principal":"shop","effect":"deny","operation":"all","resource":"cluster"}]}`, "422")
	ops.expect(`PATCH /acls {"create":[`+allow+`],"delete":[`+deny+`]}`, "404")
	ops.expect("GET /acls", `200 {"items":\[\]}`)

	ops.expect(`PATCH /acls {"create":[`+allow+`,`+deny+`]}`, "204")
	ops.expect("GET /acls?principal=User:shop", `200 {"items":\[{"principal":"User:shop"[^{]*$`)
	shop.expect(send, "403")
	shop.expect("GET /acls", "403")
	shop.expect("GET /access", `200 .*"caller_acls":.*"deny".*"allow"`)
	ops.expect(`PATCH /acls {"delete":[`+deny+`]}`, "204")
	shop.expect(send, "200")
}

func TestRemovingAccessCoversGrantsAndACLs(t *testing.T) {
	t.Parallel()
	const (
		allow = `{"principal":"User:shop","effect":"allow","operation":"write","resource":"topic","name":"t"}`
		send  = `POST /topics/t/messages {"messages":[{}]}`
	)
	ops := withLogins(t).as("ops", secret)
	ops.expect(`POST /topics {"name":"t"}`, "201")
	ops.expect(`PATCH /acls {"create":[`+allow+`]}`, "204")
	shop := ops.as("shop", decode[Secret](ops, `POST /users/shop/rotate {"execute":true}`).Secret)

	for _, removal := range []string{`PATCH /principals/user:shop {"revoke":["produce on topic:t"]}`,
		`PATCH /acls {"delete":[` + allow + `]}`} {
		ops.expect(`PATCH /acls {"create":[`+allow+`]}`, "204")
		ops.expect(`PATCH /principals/user:shop {"grant":["produce on topic:t","produce on topic:*"]}`, "204")
		if r := ops.try(removal); r.Code != 204 || r.Header.Get("Still-Allowed-By") != "grant produce on topic:* to user:shop" {
			t.Errorf("%s: got %v with %v, want only the wider grant", removal, r, r.Header)
		}
		shop.expect(send, "200")
		ops.expect(`PATCH /principals/user:shop {"revoke":["produce on topic:*"]}`, "204")
		shop.expect(send, "403")
	}
}

func TestDeniedReplaysAndSchedulesNameTheirTopic(t *testing.T) {
	t.Parallel()
	const replay = `POST /dead-letters/t.dead/replay {"execute":true}`
	ops := withLogins(t).as("ops", secret)
	ops.expect(`POST /queues {"name":"t","group":"g","partitions":1}`, "201")
	ops.expect(`POST /topics/t/messages {"messages":[{"value":"a"},{"delay_seconds":9000}]}`, "200")
	ops.expect(settling("g", ops.lease("g", "t", 1)[0], "reject"), "204")
	ops.await("GET /dead-letters", `200 "records":1`, `200 "records":0`)
	shop := ops.as("shop", decode[Secret](ops, `POST /users {"name":"shop"}`).Secret)

	ops.expect(`PATCH /principals/user:shop {"grant":["see on topic:*"]}`, "204")
	shop.expect(`POST /topics/t/schedules {"name":"s","cron":"0 9 * * *","message":{}}`, `403 .*permission on topic \\"t\\"`)
	for _, missing := range [][2]string{{"consume", "t.dead"}, {"manage", "t.dead"}, {"produce", "t"}} {
		shop.expect(replay, `403 .*the `+missing[0]+` permission on topic \\"`+missing[1]+`\\"`)
		ops.expect(`PATCH /principals/user:shop {"grant":["`+missing[0]+` on topic:`+missing[1]+`"]}`, "204")
	}
	shop.replay(replay, "1")

	// Without the see permission on the group, a full topic may be all backlog.
	large := make([]byte, 600_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(large)
	for range 2 {
		ops.expect(`POST /topics/t/messages {"messages":[{"value":"`+base64.StdEncoding.EncodeToString(large)+`"}]}`, "200")
	}
	ops.expect(`PATCH /topics/t?allow_data_loss=true {"set":{"retention.unfinished":"delete","retention.bytes":"1MiB"}}`, "200")
	shop.expect(`POST /dead-letters/t.dead/replay {"execute":true,"again":true}`, `403 .*see permission on group \\"g\\".*force`)
	shop.replay(`POST /dead-letters/t.dead/replay {"execute":true,"again":true,"force":true}`, "1")
}
