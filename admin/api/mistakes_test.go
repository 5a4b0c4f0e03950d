package api

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestMistypedInputIsRejectedInPlainWords(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /queues {"name":"t","group":"g"}`, "201")
	const backoff, send = `{"queue.backoff.ms":"1,5h"}}`, `POST /topics/t/messages {"messages":`
	for request, want := range map[string]string{
		`POST /topics {"name":"n","settings":` + backoff:      "give each delay a unit",
		`PATCH /topics/t {"set":` + backoff:                   "give each delay a unit",
		`PATCH /groups/g/settings {"set":` + backoff:          "give each delay a unit",
		`POST /groups/g/seek {"topic":"t","to":"1700000000"}`: "use @1700000000",
		"GET /topics/t/messages?from=1700000000":              "use @1700000000",
		"GET /topics/t/messages?limit=5000":                   "must be at most 1000",
		send + `[{"delay_seconds":34560000}]}`:                "the longest delay is 366 days",
		send + `[{"ttl_seconds":1e30}]}`:                      "the longest TTL is 3650 days",
		send + `[{"ttl_seconds":0.0001}]}`:                    `must be at least 0\.001`,
		send + `[{"delay_seconds":7200,"expires_at":"` + time.Now().Add(time.Hour).Format(time.RFC3339) + `"}]}`: "would expire before it is delivered",
	} {
		u.expect(request, "422 .*"+want)
	}
}

func TestCancelingOneMessageFailsOnceItIsGone(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /topics {"name":"t","partitions":1}`, "201")
	u.expect(`POST /topics/t/messages {"messages":[{"value":"a","delay_seconds":3000},
		{"key":"k","value":"b","delay_seconds":4000},{"key":"k","value":"stays","delay_seconds":5000}]}`, "200")
	listed := decode[List[NewMessage]](u, "GET /topics/t/scheduled").Items
	for i, key := range []string{"", "k"} {
		cancel := fmt.Sprintf(`POST /topics/t/scheduled/cancel {"key":%q,"due":%q`, key,
			listed[i].DeliverAt.Format(time.RFC3339Nano))
		u.expect(cancel+`,"all":true}`, "422")
		u.expect(cancel+"}", `200 {"count":{"matches":1,.*"executed":false`)
		u.expect(cancel+`,"execute":true}`, `200 {"count":{"matches":1,.*"executed":true`)
		u.expect(cancel+`,"execute":true}`, "404")
	}
	u.expect("GET /topics/t/scheduled", `200 {"items":\[{[^}]*"stays"[^}]*}\]}`)
}

func TestASessionEndsWhenItsUserIsDisabled(t *testing.T) {
	t.Parallel()
	u := withLogins(t)
	ops := u.as("ops", secret)
	ops.expect(`POST /topics {"name":"t"}`, "201")
	ops.produce("t", "confidential")
	password := decode[Secret](ops, `POST /users {"name":"ada"}`).Secret
	ops.expect(`PATCH /principals/user:ada {"grant":["role:viewer"]}`, "204")
	r := u.try(`POST /session {"user":"ada","secret":"` + password + `"}`)
	tab := u.with("Cookie", "pulsemq="+must(http.ParseSetCookie(r.Header.Get("Set-Cookie"))).Value)
	if refusal := tab.expect("GET /topics/t/messages", "403"); strings.Contains(refusal, "partition is stopped") {
		t.Errorf("the error has advice for programmers: %s", refusal)
	}
	ops.expect(`PATCH /principals/user:ada {"disabled":true}`, "204")
	tab.await("GET /session", "401", `200 "user":"ada"`)
	ops.expect(`PATCH /principals/user:ada {"disabled":false}`, "204")
	u.as("ada", password).expect("GET /session", "200")
	tab.expect("GET /session", "401")
}
