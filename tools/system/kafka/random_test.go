package kafka

import (
	"flag"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

var (
	randomRequests = flag.Int("requests", 3000, "how many TestRandomRequests sends")
	randomSeed     = flag.Uint64("seed", 1, "of TestRandomRequests")
)

// Requests that are well-formed and say anything get past the decoders, to shards and coordinators.
// Each is answered, and what they have stored is read again after a crash, also by native clients.
func TestRandomRequests(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "consumer.max-fetch-wait=1ms", "broker.shards=2", "memory.limit=512MiB")
	createTopic(t, newClient(t, b), "orders", 3)
	spread(t, b, "orders", "a", "b", "c")
	f := filler{rand.New(rand.NewPCG(*randomSeed, 0)), awaitBrokers(t, b, 1).Topics[0].TopicID}
	c := dial(t, b.kafka)
	offered := slices.DeleteFunc(c.offered(), func(a kmsg.ApiVersionsResponseApiKey) bool {
		return a.ApiKey == int16(kmsg.DeleteTopics)
	})
	for range *randomRequests {
		api := pick(f.Rand, offered...)
		if api.ApiKey == int16(kmsg.JoinGroup) {
			api.MinVersion = 1 // before it, a rebalance waits as long as a session
		}
		m := kmsg.RequestForKey(api.ApiKey)
		f.fill("", reflect.ValueOf(m).Elem())
		m.SetVersion(api.MinVersion + int16(f.IntN(int(api.MaxVersion-api.MinVersion)+1)))
		if _, err := c.try(m); err != nil {
			t.Fatalf("%#v: %v", m, err)
		}
	}
	b.restart()
	groups := dial(t, b.kafka).ask(&kmsg.ListGroupsRequest{}).(*kmsg.ListGroupsResponse)
	if groups.ErrorCode != 0 || len(groups.Groups) == 0 {
		t.Fatalf("%+v", groups)
	}
	for _, g := range groups.Groups {
		b.pulsectl("", "group", "describe", g.Group)
	}
	b.pulsectl("", "topic", "list")
}

func pick[T any](r *rand.Rand, of ...T) T { return of[r.IntN(len(of))] }

// filler sets the fields of requests: mostly to what could be meant, else to a bound.
type filler struct {
	*rand.Rand
	topic [16]byte
}

func (f filler) fill(name string, v reflect.Value) {
	odd := f.IntN(8) == 0
	switch kind := v.Kind(); {
	case name == "UnknownTags":
	case name == "Acks", name == "RebalanceTimeoutMillis": // so that a response comes, and soon
		v.SetInt(1)
	case name == "SessionTimeoutMillis" && !odd:
		v.SetInt(60_000)
	case kind == reflect.Struct:
		for i := range v.NumField() {
			f.fill(v.Type().Field(i).Name, v.Field(i))
		}
	case kind == reflect.Pointer && f.IntN(3) > 0:
		v.Set(reflect.New(v.Type().Elem()))
		f.fill(name, v.Elem())
	case kind == reflect.Slice && !odd:
		n := pick(f.Rand, 0, 1, 1, 1, 2, 3)
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		for i := range n {
			f.fill(name, v.Index(i))
		}
	case kind == reflect.Array && !odd:
		v.Set(reflect.ValueOf(f.topic))
	case kind == reflect.Bool:
		v.SetBool(odd)
	case kind == reflect.String:
		v.SetString(f.text(name, odd))
	case v.CanInt() && odd:
		v.SetInt(pick[int64](f.Rand, math.MinInt64, math.MaxInt64) >> (64 - v.Type().Bits()))
	case v.CanInt():
		v.SetInt(pick[int64](f.Rand, -2, -1, -1, 0, 0, 0, 0, 1, 1, 2, 3))
	}
}

func (f filler) text(name string, odd bool) string {
	switch {
	case odd:
		return pick(f.Rand, "", "\xff\x00", "(", "__groups", strings.Repeat("x", 249),
			strings.Repeat("x", 3000))
	case strings.Contains(name, "Topic"), name == "ResourceName":
		return "orders"
	case strings.Contains(name, "Group"):
		return pick(f.Rand, "a", "b", "c", "d", "e", "f")
	case name == "MemberID", name == "InstanceID":
		return pick(f.Rand, "", "m", "n")
	case name == "ServerAssignor":
		return "uniform"
	}
	return "consumer"
}
