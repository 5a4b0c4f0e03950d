package api

import (
	"bufio"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestTopicLifecycle(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /topics {"name":"a","partitions":1,"settings":{"retention.ms":"1h"}}`, "201")
	u.expect(`POST /topics {"name":"b"}`, "201")
	u.expect(`POST /topics {"name":"a"}`, `409 .*"code":"TOPIC_EXISTS"`)
	u.expect(`POST /topics {"name":"a/b"}`, `422 .*"code":"INVALID_NAME"`)
	if response := u.expect(`POST /topics {"name":"c","partitions":"hush"}`,
		`422 .*body.partitions`); strings.Contains(response, "hush") {
		t.Errorf("what was given is repeated: %s", response)
	}
	u.expect("GET /topics?limit=1", `200 {"items":\[{"name":"a","partitions":1}\],"next":"a"}`)
	u.expect("GET /topics?limit=1&after=a", `200 {"items":\[{"name":"b","partitions":1}\]}`)
	u.produce("a", "1", "2", "3")

	u.expect(`POST /topics/a/trim {"before":"end"}`, `200 {"records":3,.*"executed":false`)
	u.expect(`POST /topics/a/trim {"before":"1700000000","execute":true}`, `422 .*ends at offset 3`)
	u.expect(`POST /topics/a/trim {"before":"-1h","execute":true}`, `200 {"records":0,`)
	u.expect(`POST /topics/a/trim {"before":"2","execute":true}`, `200 {"records":2,`)
	u.expect(`PATCH /topics/a {"partitions":2,"set":{"retention.ms":"2h"}}`, `200 .*"partitions":2`)
	u.expect("POST /topics/a/verify", "200")
	u.expect("DELETE /topics/a", `200 {"records":1,"executed":false}`)
	u.expect("DELETE /topics/a?exectue=true", "422")
	u.expect("GET /topics/a", `200 .*"start":2,"end":3.*"retention.ms","value":"2h","own":true`)
	u.expect("GET /topics/a", `200 .*"partition":1,[^}]*"shard":\d+,"load":[\d.]+}`)
	u.expect("DELETE /topics/a?execute=true", "200")
	u.expect("GET /topics/a", `404 .*"code":"UNKNOWN_TOPIC"`)
}

func TestMessagesRoundTripUnchanged(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /topics {"name":"t"}`, "201")
	for _, content := range []string{`"key":"","value":"é"`, `"value":""`, `"key_base64":"/w=="`,
		`"value_base64":"AP8=","headers":[{"key":"a","value":"1"},{"key":"a"}]`} {
		u.expect(`POST /topics/t/messages {"messages":[{`+content+`}]}`,
			`200 .*"durability":"sync"`)
		u.expect("GET /topics/t/messages?limit=1",
			`200 .*Z",`+regexp.QuoteMeta(content)+`,"value_bytes"`)
	}
	large := strings.Repeat("€", 30_000)
	u.produce("t", large)
	u.expect("GET /topics/t/messages?from=4", `200 .*€","value_bytes":90000,"cut":true`)
	if u.try("GET /topics/t/messages/0/4").String() != "200 "+large {
		t.Error("the whole value is another")
	}
	u.expect("GET /topics/t/messages/0/5", "404")
	u.expect("GET /topics/t/messages/0/99", "404")
	u.expect(`POST /topics/t/messages {"messages":[{},{"partition":7}]}`,
		`422 .*"errors":\[{"location":"body.messages\[1\]"`)
	u.expect(`POST /topics/nothing/messages {"messages":[{}]}`, "404")
}

func TestSearchScansEveryRecordOnceAndReportsProgress(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /topics {"name":"t","partitions":3}`, "201")
	const records = 300
	var values []string
	for n := range records { // some are more than a chunk holds
		values = append(values, fmt.Sprintf(`{"n":%d,"pad":"%s"}`, n,
			strings.Repeat("x", n/100%2*30_000)))
	}
	u.produce("t", values...)
	for query, want := range map[string]int{"from=end&limit=70": records,
		"from=start&limit=70":                      records,
		"from=-1h&limit=7&filter=value.n%3E%3D280": 20, "filter=key:17": 1, "filter=nothing": 0} {
		seen, looked := map[string]bool{}, int64(0)
		for after := ""; ; {
			found := decode[operate.Found](u, "GET /topics/t/messages?"+query+"&after="+after)
			for _, m := range found.Items {
				seen[*m.Key] = true
			}
			if looked += found.Looked; looked+found.Left != records {
				t.Fatalf("%s: %d looked through and %d left", query, looked, found.Left)
			}
			if after = found.Next; after == "" {
				break
			}
		}
		if len(seen) != want {
			t.Errorf("%s finds %d, want %d", query, len(seen), want)
		}
	}
	for _, query := range []string{"after=!", "from=soon", "partition=3", "filter=%22"} {
		u.expect("GET /topics/t/messages?"+query, "422")
	}
}

func TestTailStreamsNewMessagesAndDoesNotBlockShutdown(t *testing.T) {
	t.Parallel()
	broker := processtest.Start(t)
	u := userOf(t, broker)
	u.expect(`POST /topics {"name":"t"}`, "201")
	u.produce("t", "wanted before")
	stream := must((&http.Client{Timeout: time.Minute}).Get(u.api.Base + "/topics/t/tail?filter=wanted"))
	defer stream.Body.Close()
	lines := bufio.NewReader(stream.Body)
	next := func(text string) (line string) {
		for !strings.Contains(line, text) {
			line = must(lines.ReadString('\n'))
		}
		return line
	}
	u.produce("t", "other", "wanted after")
	if line := next(`"value"`); strings.Count(line, `"value"`) != 1 ||
		!strings.Contains(line, "after") {
		t.Errorf("the tail shows %s", line)
	}
	u.produce("t", slices.Repeat([]string{"wanted"}, 1000)...)
	next(`"sampled":true`)
	must(0, broker.Terminate())
}
