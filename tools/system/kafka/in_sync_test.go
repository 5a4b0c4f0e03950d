package kafka

import (
	"bytes"
	"context"
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// A node that is heard and gets no records is not in sync, also to a node that does not lead.
func TestReplicasInSync(t *testing.T) {
	t.Parallel()
	held, release := context.WithCancel(t.Context())
	defer release()
	listen := "127.0.0.1:" + freePort(t)
	nodes := startCluster(t, "cluster.listen="+listen,
		"cluster.advertised="+holdingProxy(held, t, listen))
	createTopic(t, newClient(t, nodes[0]), "orders", 3)
	await := func(want ...int32) {
		t.Helper()
		for _, b := range nodes {
			c := dial(t, b.kafka)
			processtest.Eventually(t, func() bool {
				m := c.ask(&kmsg.MetadataRequest{Version: 12}).(*kmsg.MetadataResponse)
				return len(m.Brokers) == 3 && len(m.Topics) == 1 &&
					!slices.ContainsFunc(m.Topics[0].Partitions,
						func(p kmsg.MetadataResponseTopicPartition) bool {
							slices.Sort(p.ISR)
							return p.Leader != 3 && !slices.Equal(p.ISR, want)
						})
			})
		}
	}
	await(1, 2, 3)
	value := strings.Repeat(heldText, 2) // one of them is in one read
	producer := newClient(t, nodes[0], kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	for partition := range int32(3) {
		must(t, producer.ProduceSync(within(t),
			&kgo.Record{Topic: "orders", Partition: partition, Value: []byte(value)}).FirstErr())
	}
	await(1, 2)
	release()
	await(1, 2, 3)
}

const heldText = "held back"

// holdingProxy passes connections on. One that carries heldText stands still until held is done.
func holdingProxy(held context.Context, t *testing.T, to string) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { l.Close() })
	pass := func(in net.Conn) {
		defer in.Close()
		out, err := net.Dial("tcp", to)
		if err != nil {
			return
		}
		defer out.Close()
		go func() { _, _ = io.Copy(in, out); in.Close() }()
		_, _ = io.Copy(holdingWriter{out, held.Done()}, in)
	}
	go func() {
		for in, err := l.Accept(); err == nil; in, err = l.Accept() {
			go pass(in)
		}
	}()
	return l.Addr().String()
}

type holdingWriter struct {
	to       io.Writer
	released <-chan struct{}
}

func (w holdingWriter) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(heldText)) {
		<-w.released
	}
	return w.to.Write(b)
}
