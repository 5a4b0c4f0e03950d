package api

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/admin/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/process"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

// The tests speak HTTP to an API in this process, which is a client of a real broker.

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func startBroker(t *testing.T, settings ...string) *process.Process {
	return processtest.Start(t, settings...)
}

// user is somebody with curl.
type user struct {
	*testing.T
	base    string
	brokers string
	header  http.Header
}

func newUser(t *testing.T) *user {
	t.Parallel()
	return newUserWith(t, startBroker(t).Address)
}

// newUserWith starts an API whose clients have the given options.
func newUserWith(t *testing.T, brokers string, options ...pulsemq.ClientOption) *user {
	a := New(Options{Anonymous: core.AnonymousAll,
		Connect: func(ctx context.Context, _ Login) (*pulsemq.Client, error) {
			return pulsemq.Connect(ctx, brokers, options...)
		}})
	server := httptest.NewServer(a)
	t.Cleanup(server.Close)
	t.Cleanup(a.Close)
	return &user{t, server.URL + Prefix, brokers, http.Header{}}
}

// userOf speaks to the API in the broker's process.
func userOf(t *testing.T, p *process.Process) *user {
	return &user{t, "http://" + p.Admin + Prefix, p.Address, http.Header{}}
}

func (u *user) with(name, value string) *user {
	return &user{u.T, u.base, u.brokers, http.Header{name: {value}}}
}

// open sends a request such as `POST /topics {"name":"t"}`.
func (u *user) open(request string) *http.Response {
	parts := strings.SplitN(request+" ", " ", 3)
	r := must(http.NewRequest(parts[0], u.base+parts[1], strings.NewReader(parts[2])))
	r.Header, r.Host = u.header.Clone(), u.header.Get("Host")
	r.Header.Set("Content-Type", "application/json")
	return must((&http.Client{Timeout: time.Minute}).Do(r))
}

// try returns the status and, behind a space, the body, which is held to the API's description.
func (u *user) try(request string) string {
	u.Helper()
	answer := u.open(request)
	defer answer.Body.Close()
	body := must(io.ReadAll(answer.Body))
	_, pattern := described().mux.Handler(answer.Request)
	if op := described().operations[pattern]; op != nil && len(body) > 0 {
		mediaType := answer.Header.Get("Content-Type")
		content := cmp.Or(op.Responses[strconv.Itoa(answer.StatusCode)],
			op.Responses["default"]).Content
		var value any
		if result := new(huma.ValidateResult); content[mediaType] != nil &&
			json.Unmarshal(body, &value) == nil {
			huma.Validate(described().schemas, content[mediaType].Schema,
				huma.NewPathBuffer(nil, 0),
				huma.ModeReadFromServer, value, result)
			if len(result.Errors) > 0 {
				u.Errorf("%.100s is not answered as described: %v", request, result.Errors)
			}
		}
	}
	return fmt.Sprintf("%d %s", answer.StatusCode, body)
}

// expect holds the beginning of what try returns to a regular expression.
func (u *user) expect(request, pattern string) string {
	u.Helper()
	answer := u.try(request)
	if !regexp.MustCompile("^" + pattern).MatchString(answer) {
		u.Fatalf("%.200s\nanswers %.2000s\nwant %s", request, answer, pattern)
	}
	return answer
}

// await is expect for what comes in a while.
func (u *user) await(request, pattern string) {
	u.Helper()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(50 *
		time.Millisecond) {
		if regexp.MustCompile("^" + pattern).MatchString(u.try(request)) {
			return
		}
	}
	u.expect(request, pattern)
}

func decode[T any](u *user, request string) (v T) {
	u.Helper()
	must(0, json.Unmarshal([]byte(u.expect(request, "20")[len("200 "):]), &v))
	return v
}

func (u *user) produce(topic string, values ...string) {
	u.Helper()
	var body NewMessages
	for i, value := range values {
		body.Messages = append(body.Messages, NewMessage{Content: operate.Content{
			Key: new(strconv.Itoa(i)), Value: operate.Value{Text: &value}}})
	}
	u.expect(fmt.Sprintf("POST /topics/%s/messages %s", topic, must(json.Marshal(body))), "200")
}

type description struct {
	mux        *http.ServeMux
	operations map[string]*huma.Operation // by pattern
	schemas    huma.Registry
}

var described = sync.OnceValue(func() description {
	a := New(Options{})
	defer a.Close()
	d := description{http.NewServeMux(), map[string]*huma.Operation{},
		a.OpenAPI().Components.Schemas}
	for path, item := range a.OpenAPI().Paths {
		for _, op := range []*huma.Operation{item.Get, item.Post, item.Put, item.Patch, item.Delete} {
			if op != nil {
				d.operations[op.Method+" "+path] = op
				d.mux.Handle(op.Method+" "+path, http.NotFoundHandler())
			}
		}
	}
	return d
})

func TestFiguresOfABroker(t *testing.T) {
	u := newUser(t)
	u.expect("GET /overview", `200 .*"topics":\[\],"groups":\[\]`)
	u.expect(`POST /topics {"name":"t"}`, "201")
	u.produce("t", "a", "b", "c")
	u.lease("g", "t", 1)
	u.await("GET /topics/t/groups",
		`200 .*"name":"g","queue":true,"members":1,"lag":3,.*"backlog":2,.*"topics":{"t":3}`)
	u.expect("GET /brokers",
		`200 .*"stages":\[{"name":"produce".*"name":"shard 0","busy":(0\.|[1-9]).*"reactor 0","busy":(0\.|[1-9])`)
	past := decode[report.History](u, "GET /history?series=pulsemq_topic_messages_produced_total:t"+
		"&series=pulsemq_stage_seconds_bucket:produce/30&series=pulsemq_group_lag_records:g")
	for i, s := range past.Series {
		if slices.Max(s.Values) <= 0 {
			t.Errorf("series %d is %v", i, s)
		}
	}
	u.expect("GET /history?series=nothing", `422 .*has no history`)
	u.expect("GET /health", `200 {"healthy":true`)
	u.expect("GET /events", `200 .*"a topic was created".*"topic":"t"`)
	u.expect("GET /brokers/1/settings", `200 .*"key":"memory.limit","value":"256MiB"`)
	u.expect("GET /brokers/1/restart", `200 {"ok":true`)
	u.expect("GET /brokers/2/settings", "404")
	u.expect("GET /brokers/2/restart", "404")
	u.expect("GET /openapi.json", `200 .*"leaseJobs"`)
}

func TestAClientIsFoundAndCutOff(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /topics {"name":"t"}`, "201")
	client := must(pulsemq.Connect(t.Context(), u.brokers, pulsemq.ClientName("shop")))
	defer client.Close()
	must(must(client.NewProducer()).Send(t.Context(), &pulsemq.Message{Topic: "t"}))
	_, _ = client.Admin().DescribeTopic(t.Context(), "nothing")
	u.expect("GET /connections?match=shop", `200 .*"last_failure":"UNKNOWN_TOPIC"`)
	writer := decode[report.Connections](u, "GET /connections?topic=t").Items[0]
	u.expect("DELETE /connections/"+writer.ID, `200 .*"name":"shop".*"executed":false`)
	u.expect("DELETE /connections/"+writer.ID+"?execute=true", `200 .*"executed":true`)
	u.expect("DELETE /connections/"+writer.ID, "404")
	u.expect("GET /events", `200 .*a connection was closed","fields":{[^}]*`+
		`"closed_client":"shop","closed_remote":"`+writer.Address+`","closed_user":"anonymous"`)
}

func TestAGroupThatLosesItsLastMemberIsAnEvent(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /topics {"name":"t"}`, "201")
	client := must(pulsemq.Connect(t.Context(), u.brokers))
	defer client.Close()
	member := must(client.NewQueueConsumer("g", pulsemq.QueueTopics("t")))
	u.await("GET /overview", `200 .*"members":1`)
	must(0, member.Close(t.Context()))
	u.await("GET /overview", `200 .*"members":0`)
	u.expect("GET /events", `200 .*lost their last member","fields":{"count":"1","groups":"\[g\]"`)
}

func TestAMemberThatNoSampleHasSeenIsAnEventToo(t *testing.T) {
	t.Parallel()
	u := userOf(t, startBroker(t, "admin.sample-interval=1h"))
	u.expect(`POST /topics {"name":"t"}`, "201")
	client := must(pulsemq.Connect(t.Context(), u.brokers))
	defer client.Close()
	member := must(client.NewQueueConsumer("g", pulsemq.QueueTopics("t")))
	u.await("GET /groups/g", `200 .*"members":\[{`) // which takes no sample
	must(0, member.Close(t.Context()))
	u.await("GET /groups/g", `200 .*"members":\[\]`)
	u.await("GET /overview", `200 .*"name":"g"`)
	u.expect("GET /events", `200 .*lost their last member","fields":{"count":"1","groups":"\[g\]"`)
}

func TestDeadLettersAreFoundByTheirTopic(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /topics {"name":"t.dead"}`, "201")
	u.expect(`POST /topics {"name":"t","settings":{"dead.letter.topic":"t.dead"}}`, "201")
	u.produce("t", "a")
	u.expect(settling("g", u.lease("g", "t", 1)[0], "reject"), "204")
	u.await("GET /health", `200 .*"alarm":"DeadLetters","severity":"watch","scope":"topic",`+
		`"subject":"t.dead",.*"detail":"1 in the .*pulsectl dlq peek t.dead `)
}
