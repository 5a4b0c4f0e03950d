package process_test

import (
	"io"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// franz-go reconnects without a backoff only if its write fails.
func TestTheFirstWriteToAStoppedKafkaPortFails(t *testing.T) {
	n := processtest.Start(t, "kafka.port=0")
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	idle, err := net.Dial("tcp", n.Kafka)
	must(nil, err)
	defer idle.Close()
	later, err := net.Dial("tcp", n.Kafka) // its response shows that both were accepted
	must(nil, err)
	defer later.Close()
	request := kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 1)
	must(later.Write(request))
	must(later.Read(make([]byte, 1)))

	n.Stop()
	if _, err := idle.Write(request); err == nil {
		t.Error("the write succeeded, want an error")
	}
	must(io.ReadAll(later)) // a reader gets its response and a normal end
}
