package kafka

import (
	"bufio"
	"encoding/binary"
	"io"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A client that sends far more requests than a connection may have unanswered, behind one that
// waits, is held back by TCP instead of being closed.
func TestPause(t *testing.T) {
	t.Parallel()
	const requests = 50_000
	b := startBroker(t)
	createTopic(t, newClient(t, b), "orders", 1)
	format, c := kmsg.NewRequestFormatter(kmsg.FormatterClientID("a-client-that-does-not-wait")),
		dial(t, b.kafka)
	must(t, c.SetDeadline(time.Now().Add(responseWait)))
	all := format.AppendRequest(nil, &kmsg.FetchRequest{Version: 4, MaxWaitMillis: 1000,
		MinBytes: 1,
		Topics: []kmsg.FetchRequestTopic{{Topic: "orders",
			Partitions: make([]kmsg.FetchRequestTopicPartition, 1)}}}, 0)
	for i := range int32(requests) {
		all = append(all, format.AppendRequest(nil, &kmsg.ListGroupsRequest{}, i+1)...)
	}
	go func() { _, _ = c.Write(all) }() // a failure shows in the responses
	responses := bufio.NewReader(c)
	for i := range uint32(requests + 1) {
		var head [2]uint32 // size and correlation
		if err := binary.Read(responses, binary.BigEndian, &head); err != nil || head[1] != i {
			t.Fatalf("answer %d: %d, %v", i, head[1], err)
		}
		_, err := io.CopyN(io.Discard, responses, int64(head[0])-4)
		must(t, err)
	}
}
