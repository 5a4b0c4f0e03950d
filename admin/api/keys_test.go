package api

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestKeysAreCountedAndSpecialKeysAreDistinguished(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /topics {"name":"t","partitions":2}`, "201")
	u.expect("GET /topics/t/keys", `200 {"topic":"t","items":\[\],"looked":0,`)
	long := strings.Repeat("x", 2000)
	u.expect(`POST /topics/t/messages {"messages":[{"key":"a","partition":1},
		{"key":"a","partition":1},{"key_base64":"/w==","partition":0},
		{"key":"`+long+`","partition":0}]}`, "200")
	u.expect("GET /topics/t/keys", `200 .*\[{"key":"a","partition":1,"messages":2,"share":0.5,`+
		`"partition_share":1},{"key":"x{1000}x{24}","cut":true,.*{"key_base64":"/w==",.*"looked":4,`)
	u.expect("GET /topics/t/keys?partition=0&limit=1", `200 .*\[{[^}]*"share":0.5,[^}]*}\]`)
	u.expect("GET /topics/t/keys?partition=2", "422")
	u.expect("GET /topics/nothing/keys", "404")
}

// What is stored says nothing of how much there is to read.
func TestKeySampleOfCompressedBatchesUsesTheNewestMessages(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /topics {"name":"t","partitions":1}`, "201")
	client := processtest.Connect(t, u.brokers)
	producer := must(client.NewProducer(pulsemq.ProducerCompression(pulsemq.CompressionZstd)))
	for i := range 1000 {
		must(0, producer.SendAsync(t.Context(), &pulsemq.Message{Topic: "t",
			Key: []byte([]string{"old", "new"}[i/500]), Value: make([]byte, 10_000)},
			func(_ pulsemq.Result, err error) { must(0, err) }))
	}
	must(0, producer.Close(t.Context()))
	sample := operate.NewKeySample("t", operate.AllPartitions, 10)
	sample.Bytes = 2_000_000
	keys := must(sample.Run(t.Context(), client))
	if len(keys.Items) != 1 || *keys.Items[0].Key != "new" || keys.Looked < 190 ||
		keys.Looked > 201 {
		t.Errorf("%+v", keys)
	}
}

// The sample is called directly, since only so its bounds can be made small, and its time long.
func TestKeySampleCoversTheSamePeriodInEveryPartition(t *testing.T) {
	u := newUser(t)
	client := processtest.Connect(t, u.brokers)
	producer := must(client.NewProducer())
	begin := time.Now().Add(-time.Hour)
	send := func(topic string, partition uint32, key string, count int, at time.Duration) {
		for range count {
			must(0, producer.SendAsync(t.Context(), &pulsemq.Message{Topic: topic, Key: []byte(key),
				Value: make([]byte, 100), Partition: pulsemq.PartitionNumber(partition),
				Timestamp: begin.Add(at)}, func(_ pulsemq.Result, err error) { must(0, err) }))
		}
	}
	for _, topic := range []string{"steady", "burst", "wide", "ahead"} {
		u.expect(fmt.Sprintf(`POST /topics {"name":%q,"partitions":10}`, topic), "201")
	}
	send("steady", 2, "once-hot", 2000, 0) // the fullest partition, and silent since
	for second := range time.Duration(100) {
		send("steady", 0, "busy", 9, time.Minute+second*time.Second)
		send("steady", 1, "calm", 1, time.Minute+second*time.Second)
	}
	send("burst", 0, "busy", 900, 0)
	send("burst", 1, "calm", 100, 0)
	send("wide", 9, "busy", 81, 0)
	for partition := range uint32(9) {
		send("wide", partition, "calm", 1, 0)
	}
	send("ahead", 0, "early", 1, 110*time.Minute)
	must(0, producer.Close(t.Context()))

	const plenty = 1 << 30
	for name, c := range map[string]struct {
		topic           string
		messages        int64
		bytes           int
		time            time.Duration
		lookedMax       int64
		estimated       bool
		keys, notLooked int
	}{
		"partitions with different rates": {"steady", 200, plenty, time.Hour, 200, false, 2, 0},
		"one millisecond":                 {"burst", 55, plenty, time.Hour, 56, true, 2, 0},
		"few bytes":                       {"burst", 5000, 5000, time.Hour, 50, true, 2, 0},
		"no time":                         {"wide", 200, plenty, 0, 88, true, 8, 2},
	} {
		sample := operate.KeySample{Topic: c.topic, Partition: operate.AllPartitions, Limit: 10,
			Messages: c.messages, Bytes: c.bytes, Time: c.time}
		keys := must(sample.Run(t.Context(), client))
		if len(keys.Items) != c.keys || *keys.Items[0].Key != "busy" ||
			math.Abs(keys.Items[0].Share-0.9) > 1e-9 || keys.Looked > c.lookedMax ||
			keys.Looked <= c.lookedMax/2 || (keys.Of > keys.Looked) != c.estimated ||
			keys.Unread != c.notLooked || keys.Ahead {
			t.Errorf("%s: %+v", name, keys)
		}
	}
	u.expect("GET /topics/ahead/keys", `200 .*"ahead":true`)
}
