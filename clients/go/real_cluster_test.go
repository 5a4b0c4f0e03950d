package pulsemq_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// clusterSettings give each node two shards, so that a request's partitions are on different ones.
var clusterSettings = []string{"broker.shards=2", "replication.factor=3"}

// sendTo sends messages to each of the partitions and wants all of them acknowledged.
func sendTo(t *testing.T, client *pulsemq.Client, topic string, partitions []uint32, each int) {
	t.Helper()
	p, err := client.NewProducer()
	if err != nil {
		t.Fatal(err)
	}
	for i := range each {
		for _, number := range partitions {
			if err := p.SendAsync(within(t), &pulsemq.Message{Topic: topic,
				Partition: pulsemq.PartitionNumber(number),
				Value:     fmt.Appendf(nil, "%d/%d", number, i)}, func(_ pulsemq.Result,
				err error) {
				if err != nil {
					t.Errorf("partition %d: %v", number, err)
				}
			}); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := p.Close(within(t)); err != nil {
		t.Fatal(err)
	}
}

// wantRecords reads a topic to its end and wants so many messages, each once.
func wantRecords(t *testing.T, client *pulsemq.Client, topic string, want int) {
	t.Helper()
	if n := countRecords(t, client, topic); n != want {
		t.Errorf("topic %s has %d messages, %d were acknowledged", topic, n, want)
	}
}

func countRecords(t *testing.T, client *pulsemq.Client, topic string) int {
	t.Helper()
	k, err := client.NewConsumer(pulsemq.ConsumerStopAtEnd())
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	if err := k.AssignTopic(within(t), topic, pulsemq.StartEarliest()); err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for r, err := range k.Records(within(t)) {
		if err != nil {
			t.Fatal(err)
		}
		if seen[string(r.Value)] {
			t.Errorf("%s comes twice", r.Value)
		}
		seen[string(r.Value)] = true
	}
	return len(seen)
}

func createTopic(t *testing.T, client *pulsemq.Client, name string, partitions uint32) {
	t.Helper()
	if _, err := client.Admin().CreateTopic(within(t),
		pulsemq.TopicSpec{Name: name, Partitions: partitions}); err != nil {
		t.Fatal(err)
	}
}

// Three empty folders become one cluster. A topic is made on one node and can be used through every
// other one at once; groups work whatever node keeps them. The node that leads the metadata is
// killed: the others go on with all partitions, and topics can be made.
func TestClusterOfThree(t *testing.T) {
	t.Parallel()
	nodes := processtest.StartCluster(t, 3, clusterSettings...).Nodes
	var clients []*pulsemq.Client
	for _, n := range nodes {
		clients = append(clients, connect(t, n))
	}
	all := []uint32{0, 1, 2, 3, 4, 5}
	for i, client := range clients {
		topic := fmt.Sprintf("t%d", i)
		createTopic(t, client, topic, 6)
		sendTo(t, clients[(i+1)%3], topic, all, 10)
		wantRecords(t, clients[(i+2)%3], topic, 60)
	}
	t.Run("groups", func(t *testing.T) {
		// Names fall on different partitions of the groups' topic, and so on different nodes.
		for i := range 4 {
			readGroup(t, clients[i%3], fmt.Sprintf("stream%d", i), "t0", 60)
			workQueue(t, clients[i%3], fmt.Sprintf("queue%d", i), "t1", 60,
				func(m *pulsemq.QueueMessage) error { return m.Ack().Wait(within(t)) })
		}
		for i := range 4 {
			if err := clients[(i+1)%3].Admin().DeleteGroup(within(t),
				fmt.Sprintf("stream%d", i)); err != nil {
				t.Error(err)
			}
			offsets, err := clients[i%3].Admin().GroupOffsets(within(t),
				fmt.Sprintf("stream%d", i))
			if err != nil || len(offsets) > 0 {
				t.Errorf("a deleted group has offsets %v, %v", offsets, err)
			}
		}
	})

	t.Run("dead letters", func(t *testing.T) {
		createTopic(t, clients[0], "jobs.dead", 4)
		if _, err := clients[1].Admin().CreateTopic(within(t), pulsemq.TopicSpec{Name: "jobs",
			Partitions: 6, Config: map[string]string{"dead.letter.topic": "jobs.dead"}}); err != nil {
			t.Fatal(err)
		}
		sendTo(t, clients[2], "jobs", all, 4)
		workQueue(t, clients[0], "rejects", "jobs", 24, func(m *pulsemq.QueueMessage) error {
			return m.Reject("nobody wants it").Wait(within(t))
		})
		processtest.Eventually(t, func() bool { return countRecords(t, clients[1], "jobs.dead") == 24 })
	})

	nodes[0].Crash()
	createTopic(t, clients[1], "later", 6)
	sendTo(t, clients[1], "later", all, 5)
	wantRecords(t, clients[1], "t0", 60)

	nodes[0].Start()
	back := connect(t, nodes[0])
	for i := range clients {
		wantRecords(t, back, fmt.Sprintf("t%d", i), 60)
	}
	wantRecords(t, back, "later", 30)
}

func readGroup(t *testing.T, client *pulsemq.Client, group, topic string, want int) {
	t.Helper()
	g, err := client.NewGroupConsumer(group, pulsemq.GroupTopics(topic))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(within(t))
	defer cancel()
	n := 0
	for r, err := range g.Records(ctx) {
		if err != nil {
			t.Fatalf("group %s after %d records: %v", group, n, err)
		}
		g.Ack(r)
		if n++; n == want {
			cancel()
		}
	}
	if err := g.Close(within(t)); err != nil {
		t.Errorf("group %s: %v", group, err)
	}
	var committed int64
	offsets, err := client.Admin().GroupOffsets(within(t), group)
	for _, o := range offsets {
		committed += o.Committed
	}
	if err != nil || committed != int64(want) {
		t.Errorf("group %s has committed %d of %d, %v", group, committed, want, err)
	}
}

func workQueue(t *testing.T, client *pulsemq.Client, group, topic string, want int,
	settle func(*pulsemq.QueueMessage) error) {
	t.Helper()
	q, err := client.NewQueueConsumer(group, pulsemq.QueueTopics(topic),
		pulsemq.QueuePrefetch(64))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(within(t))
	defer cancel()
	n := 0
	for m, err := range q.Messages(ctx) {
		if err != nil {
			t.Fatalf("queue %s after %d messages: %v", group, n, err)
		}
		if err := settle(m); err != nil {
			t.Errorf("queue %s: %v", group, err)
		}
		if n++; n == want {
			break
		}
	}
	if err := q.Close(within(t)); err != nil {
		t.Errorf("queue %s: %v", group, err)
	}
}

// A single broker becomes the first node of a cluster with what it has. Another one joins; it is
// not taken again with an empty folder, and the first one cannot go back.
func TestClusterGrowsFromOneBroker(t *testing.T) {
	t.Parallel()
	c := processtest.NewCluster(t, 2, "broker.shards=2")
	first, second := c.Nodes[0], c.Nodes[1]
	first.Standalone = true
	first.Start()
	client := connect(t, first)
	createTopic(t, client, "old", 3)
	sendTo(t, client, "old", []uint32{0, 1, 2}, 10)
	first.Stop()
	rejected := func(n *processtest.Node, want string, settings ...string) {
		t.Helper()
		if err := n.TryStart(settings...); err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("starting returns %v, want %q", err, want)
		}
	}
	other := processtest.NewNode(t, "broker.node-id=3")
	first.Standalone = false
	rejected(first, "without cluster.seeds", "cluster.seeds="+other.Peers)

	first.Set("replication.factor=3")
	second.Set("replication.factor=3")
	c.Start()
	client = connect(t, second)
	wantRecords(t, client, "old", 30)
	createTopic(t, client, "new", 2)
	sendTo(t, client, "new", []uint32{0, 1}, 10)
	wantRecords(t, connect(t, first), "new", 20)

	// A broker with a user and no topics can't join, and remains usable as a standalone broker.
	other.Start()
	processtest.Pulsectl(t, "unix:"+other.Data+"/admin.sock").Run("user create ops --admin")
	other.Stop()
	rejected(other, "already belongs to a cluster", "cluster.listen="+other.Peers, "cluster.seeds="+other.Peers+","+first.Peers)
	other.Start()

	second.Stop()
	original := second.Data
	second.Data = t.TempDir()
	rejected(second, "start the node with its original data directory")
	second.Data, second.Standalone = original, true
	rejected(second, "set cluster.listen")
}
