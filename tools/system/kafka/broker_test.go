package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// broker is what a Kafka client connects to: a node of PulseMQ, or only an address.
type broker struct {
	*processtest.Node
	t       *testing.T
	native  string    // the address for pulsectl
	kafka   string    // the address for Kafka clients, which stays the same through restarts
	options []kgo.Opt // for its clients
}

// baseSettings leave room for the large requests of Kafka's clients.
var baseSettings = []string{"storage.journal-size=32MiB", "storage.journal-file-size=8MiB"}

// withKafka gives a node that has not been started a port for Kafka clients.
func withKafka(t *testing.T, n *processtest.Node) *broker {
	port := freePort(t)
	n.Set("kafka.port=" + port)
	return &broker{Node: n, t: t, native: n.Clients, kafka: "127.0.0.1:" + port}
}

func startBroker(t *testing.T, settings ...string) *broker {
	b := withKafka(t, processtest.NewNode(t, baseSettings...))
	b.Set(settings...)
	b.Start()
	return b
}

// restart kills the broker if it is running, and starts it again.
func (b *broker) restart() {
	b.Destroy()
	b.Start()
}

// pulsectl runs a command once, and returns both of its output streams.
func (b *broker) pulsectl(input string, arguments ...string) string {
	b.t.Helper()
	r := processtest.Pulsectl(b.t, b.native).With(arguments...).Try("", input)
	if r.Code != 0 {
		b.t.Fatalf("pulsectl %v returns %v", arguments, r)
	}
	return r.Output + r.Stderr
}

// responseWait is far more than anything takes that works.
const responseWait = processtest.Patience
