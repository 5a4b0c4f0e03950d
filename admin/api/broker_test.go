package api

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/danielgtaylor/huma/v2"

	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/admin/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// The tests speak HTTP to an API in this process, which is a client of a real broker.

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// user is somebody with curl.
type user struct {
	*testing.T
	api     processtest.API
	brokers string
}

func newUser(t *testing.T) *user {
	t.Parallel()
	return newUserWith(t, processtest.Start(t).Address)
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
	return &user{t, processtest.API{T: t, Base: server.URL + Prefix}, brokers}
}

// userOf speaks to the API in the broker's process.
func userOf(t *testing.T, n *processtest.Node) *user {
	return &user{t, processtest.API{T: t, Base: "http://" + n.Admin + Prefix}, n.Address}
}

func (u *user) with(name, value string) *user {
	return &user{u.T, processtest.API{T: u.T, Base: u.api.Base, Header: http.Header{name: {value}}}, u.brokers}
}

// try sends a request such as `POST /topics {"name":"t"}`, and checks the response against the API's
// description.
func (u *user) try(request string) process.Response {
	u.Helper()
	r, words := u.api.Try(request), strings.Fields(request)
	_, pattern := described().mux.Handler(must(http.NewRequest(words[0], u.api.Base+words[1], nil)))
	if op := described().operations[pattern]; op != nil && r.Output != "" {
		mediaType := r.Header.Get("Content-Type")
		content := cmp.Or(op.Responses[strconv.Itoa(r.Code)], op.Responses["default"]).Content
		var value any
		if result := new(huma.ValidateResult); content[mediaType] != nil &&
			json.Unmarshal([]byte(r.Output), &value) == nil {
			huma.Validate(described().schemas, content[mediaType].Schema,
				huma.NewPathBuffer(nil, 0),
				huma.ModeReadFromServer, value, result)
			if len(result.Errors) > 0 {
				u.Errorf("%.100s is not answered as described: %v", request, result.Errors)
			}
		}
	}
	return r
}

// expect sends a request once. The status, a space and the body must begin with the pattern.
func (u *user) expect(request, pattern string) string {
	u.Helper()
	response := u.try(request).String()
	if !regexp.MustCompile("^" + pattern).MatchString(response) {
		u.Fatalf("%.200s\nanswers %.2000s\nwant %s", request, response, pattern)
	}
	return response
}

// await polls with a GET request; see processtest.API.Await.
func (u *user) await(request, want string, meanwhile ...string) {
	u.Helper()
	processtest.Await(u.T, request, u.try, want, meanwhile...)
}

// healthy is the response of GET /health while no alert is critical.
const healthy = `200 ^{"healthy":true`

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

func TestBrokerMetrics(t *testing.T) {
	u := newUser(t)
	u.expect("GET /overview", `200 .*"topics":\[\],"groups":\[\]`)
	u.expect(`POST /topics {"name":"t"}`, "201")
	u.produce("t", "a", "b", "c")
	u.lease("g", "t", 1)
	u.await("GET /topics/t/groups",
		`200 .*"name":"g","queue":true,"members":1,"lag":3,.*"backlog":2,.*"topics":{"t":3}`,
		`200 ^{"items":\[\]}`, `200 "name":"g","queue":true,"members":[01],"lag":[03],`)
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

func TestClientsAreListedAndDisconnected(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /topics {"name":"t"}`, "201")
	client := processtest.Connect(t, u.brokers, pulsemq.ClientName("shop"))
	must(must(client.NewProducer()).Send(t.Context(), &pulsemq.Message{Topic: "t"}))
	for range 2 { // a program that creates its queue at every startup
		must(client.Admin().CreateQueue(t.Context(), pulsemq.QueueSpec{Name: "q"}))
	}
	must(client.Admin().DescribeScheduled(t.Context(), "q", 0, nil))
	u.expect("GET /queues", "200")
	for _, c := range decode[report.Connections](u, "GET /connections").Items {
		if c.Failures > 0 {
			t.Errorf("the healthy client %s has %d errors, the latest %s", c.Name, c.Failures, c.LastFailure)
		}
	}
	_, _ = client.Admin().DeleteTopic(t.Context(), "nothing")
	u.expect("GET /connections?match=shop", `200 .*"last_failure":"UNKNOWN_TOPIC"`)
	writer := decode[report.Connections](u, "GET /connections?topic=t").Items[0]
	u.expect("DELETE /connections/"+writer.ID, `200 .*"name":"shop".*"executed":false`)
	u.expect("DELETE /connections/"+writer.ID+"?execute=true", `200 .*"executed":true`)
	u.expect("DELETE /connections/"+writer.ID, "404")
	u.expect("GET /events", `200 .*a connection was closed","fields":{[^}]*`+
		`"closed_client":"shop","closed_remote":"`+writer.Address+`","closed_user":"anonymous"`)
}

func TestLosingTheLastConsumerRaisesAnEvent(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /topics {"name":"t"}`, "201")
	client := processtest.Connect(t, u.brokers)
	member := must(client.NewQueueConsumer("g", pulsemq.QueueTopics("t")))
	u.await("GET /overview", `200 "members":1`, `200 "groups":\[(\]|{"name":"g",[^}]*"members":0)`)
	must(0, member.Close(t.Context()))
	u.await("GET /overview", `200 "members":0`, `200 "members":1`)
	u.expect("GET /events", `200 .*lost their last member","fields":{"count":"1","groups":"\[g\]"`)
}

func TestConsumerThatLeavesBetweenSamplesRaisesAnEvent(t *testing.T) {
	t.Parallel()
	u := userOf(t, processtest.Start(t, "admin.sample-interval=1h"))
	u.expect(`POST /topics {"name":"t"}`, "201")
	client := processtest.Connect(t, u.brokers)
	member := must(client.NewQueueConsumer("g", pulsemq.QueueTopics("t")))
	u.await("GET /groups/g", `200 "members":\[{`, "404 UNKNOWN_GROUP") // which takes no sample
	must(0, member.Close(t.Context()))
	u.expect("GET /groups/g", `200 .*"members":\[\]`)
	u.await("GET /overview", `200 "name":"g"`, `200 "groups":\[\]`)
	u.expect("GET /events", `200 .*lost their last member","fields":{"count":"1","groups":"\[g\]"`)
}

func TestDeadLettersAreFoundByTheirTopic(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /topics {"name":"t.dead"}`, "201")
	u.expect(`POST /topics {"name":"t","settings":{"dead.letter.topic":"t.dead"}}`, "201")
	u.produce("t", "a")
	u.expect(settling("g", u.lease("g", "t", 1)[0], "reject"), "204")
	u.await("GET /health", `200 .*"alarm":"DeadLetters","severity":"watch","scope":"topic",`+
		`"subject":"t.dead",.*"detail":"1 in the .*pulsectl dlq peek t.dead `, healthy)
}

func TestOnlyAlertsAboutLostDataAreAcknowledged(t *testing.T) {
	u := newUser(t)
	u.expect("POST /alerts/JobsDeleted/ack?subject=mailer", `200 .*"items":\[\]`)
	u.expect("POST /alerts/DiskFull/ack", `4\d\d .*must be one of JobsDeleted`)
}
