package pulsemq_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// A node that was away while its next records were deleted gets a copy. Then the logs of both other
// nodes are damaged, so that all they can be repaired from is that copy.
func TestReplicaIsFilledAndRepairedByCopy(t *testing.T) {
	t.Parallel()
	nodes := processtest.StartCluster(t, 3, "broker.shards=2", "storage.scrub-interval=1s", "storage.retention-interval=100ms").Nodes
	client := connect(t, nodes[0])
	topic, err := client.Admin().CreateTopic(within(t), pulsemq.TopicSpec{Name: "orders",
		Partitions: 1, Replicas: 3, Config: map[string]string{"segment.bytes": "1040KiB"}})
	if err != nil {
		t.Fatal(err)
	}
	producer, err := client.NewProducer(pulsemq.ProducerCompression(pulsemq.CompressionNone))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close(within(t))
	value := func(offset int) []byte { return bytes.Repeat([]byte{byte(1 + offset)}, 200<<10) }
	send := func(first, next int) {
		for i := first; i < next; i++ {
			result, err := producer.Send(within(t),
				&pulsemq.Message{Topic: "orders", Value: value(i)})
			if err != nil || result.Offset != int64(i) {
				t.Fatalf("record %d has offset %d: %v", i, result.Offset, err)
			}
		}
	}
	// find is where a node's segments have the record of an offset; "" when they do not.
	find := func(n *processtest.Node, offset int) (file string, at int) {
		files, _ := filepath.Glob(filepath.Join(n.Data, "topics", topic.ID.String(), "0", "*.log"))
		for _, file := range files {
			b, _ := os.ReadFile(file) // it may have gone since
			if at := bytes.Index(b, value(offset)); at >= 0 {
				return file, at
			}
		}
		return "", 0
	}
	waitUntil := func(what string, n *processtest.Node, offset int, there bool) {
		processtest.Eventually(t, func() error {
			file, _ := find(n, offset)
			return processtest.Want(file != "" == there, "%s did not happen in %s", what, n.Data)
		})
	}
	send(0, 1)
	nodes[2].Stop()
	send(1, 30)
	if _, err := client.Admin().DeleteRecords(within(t), "orders", 0, 15); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes[:2] {
		waitUntil("the removal of segments", n, 1, false)
	}
	nodes[2].Start()
	waitUntil("the copy", nodes[2], 20, true)
	send(30, 40)
	waitUntil("replication behind the copy", nodes[2], 30, true)

	for _, n := range nodes[:2] {
		file, at := find(n, 20)
		f, err := os.OpenFile(file, os.O_WRONLY, 0)
		if err == nil {
			_, err = f.WriteAt([]byte{0}, int64(at+1000))
		}
		if f.Close(); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range nodes[:2] {
		waitUntil("the repair", n, 20, true)
	}
	send(40, 41)
	wantRecords(t, client, "orders", 41-15)
}
