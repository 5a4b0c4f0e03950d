package api

import (
	"fmt"
	"maps"
	"net/url"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// failedJobs reads all pages, and returns each job's store by its value.
func (u *user) failedJobs(group string, limit int) map[string]string {
	u.Helper()
	stores := map[string]string{}
	var page operate.FailedPage
	for more := true; more; more = page.Next != "" {
		page = decode[operate.FailedPage](u, fmt.Sprintf("GET /groups/%s/failed?limit=%d&after=%s", group, limit, url.QueryEscape(page.Next)))
		for _, job := range page.Items {
			if value := *job.Message.Text; stores[value] != "" || job.Error != value || len(page.Items) > limit {
				u.Fatalf("job %s is repeated, has the wrong error or exceeds the limit: %+v", value, page)
			}
			stores[*job.Message.Text] = job.Store
		}
	}
	return stores
}

func TestFailedJobsArePagedAndChangedByGroup(t *testing.T) {
	t.Parallel()
	u := userOf(t, processtest.Start(t, frequentRetention, "broker.shards=2"))
	u.expect(`POST /topics {"name":"t","partitions":2,"settings":{"queue.priorities":"2"}}`, "201")
	u.expect(`POST /topics {"name":"dead","partitions":2}`, "201")
	want := map[string]string{}
	fail := func(store string) {
		var messages []string
		for i := range 8 {
			want[fmt.Sprint(store, i)] = store
			messages = append(messages, fmt.Sprintf(`{"value":"%s%d","key":"%[2]d","partition":%d,"priority":%d}`, store, i, i/4, i%2))
		}
		u.expect(`POST /topics/t/messages {"messages":[`+strings.Join(messages, ",")+`]}`, "200")
		for _, group := range []string{"g", "other"} {
			u.reject(group, len(messages))
			u.await("GET /groups/"+group, `200 "dying":0`, `200 "dying":[1-8]`)
		}
	}
	check := func(group string) {
		t.Helper()
		for _, limit := range []int{1, 3, 200} {
			if got := u.failedJobs(group, limit); !maps.Equal(got, want) {
				t.Fatalf("group %s in pages of %d: got %v, want %v", group, limit, got, want)
			}
		}
	}
	fail(operate.StoreArchive)
	u.archive()
	fail(operate.StoreQueue)
	u.expect(`PATCH /topics/t {"set":{"dead.letter.topic":"dead"}}`, "200")
	fail(operate.StoreDeadLetterTopic)
	check("g")

	for _, query := range []string{"after=x", "job=t", "filter=state=replayed", "filter=reason=timeout"} {
		u.expect("GET /groups/g/failed?"+query, "422")
	}
	u.expect("GET /groups/typo/failed", "404")
	u.expect(`POST /groups/g/failed/discard {"execute":true}`, "422")
	u.expect(`POST /groups/g/failed/discard {"all":true}`, `200 .*"jobs":24,"executed":false`)
	u.expect(`POST /groups/g/failed/discard {"filters":{"key":"1"},"execute":true}`, `200 .*"jobs":3,`)
	u.expect(`POST /groups/g/failed/retry {"filters":{"key":"6"},"execute":true}`, `200 .*"jobs":3,`)
	check("other")
	for _, job := range u.lease("g", "t", 3) {
		delete(want, *job.Text)
		delete(want, strings.Replace(*job.Text, "6", "1", 1))
	}
	check("g")
}

func TestRetriedDeadLettersDisplaceNoOtherMessages(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /topics {"name":"dead"}`, "201")
	u.expect(`POST /topics {"name":"t","partitions":1,"settings":{"dead.letter.topic":"dead","retention.unfinished":"delete"}}`, "201")
	for range 5 {
		u.expect(`POST /topics/t/messages {"messages":[{"value":"a","key":"`+strings.Repeat("k", 300_000)+`"}]}`, "200")
		u.reject("g", 1)
	}
	u.await("GET /groups/g", `200 "dying":0`, `200 "dying":[1-5]`)
	const retry = `POST /groups/g/failed/retry {"all":true,"execute":true}`
	u.expect(`PATCH /topics/t?allow_data_loss=true {"set":{"retention.bytes":"1MiB"}}`, "200")
	u.expect(`POST /groups/g/failed/retry {"all":true}`, `200 .*"jobs":2,.*"problem":".*retention.bytes`)
	for range 2 {
		u.expect(retry, `422 .*retention.bytes.*changed 2 jobs`)
		u.expect(retry, `422 .*retention.bytes.*changed 0 jobs`)
		for _, job := range u.lease("g", "t", 2) {
			u.expect(settling("g", job, "ack"), "204")
		}
	}
	u.expect(`PATCH /topics/t?allow_data_loss=true {"set":{"cleanup.policy":"compact,delete"}}`, "200")
	u.expect(`POST /topics/t/messages {"messages":[{"value":"b","key":"`+strings.Repeat("k", 300_000)+`"}]}`, "200")
	u.expect(`POST /dead-letters/dead/replay {}`, `200 .*"records":0,.*"blocked":1,"problem":".*newer value`)
	u.expect(retry, `422 .*newer value.*changed 0 jobs`)
	u.expect(`POST /dead-letters/dead/replay {"force":true}`, `200 .*"records":1,`)
}
