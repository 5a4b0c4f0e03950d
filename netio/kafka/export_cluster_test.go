package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
)

// exportError sends a native request to the Kafka port, and returns its error or nil.
func exportError(t *testing.T, b *bench, request proto.Message) (e *proto.Error) {
	t.Helper()
	carrier := &kmsg.ListOffsetsRequest{Version: 7}
	carrier.UnknownTags.Set(proto.KafkaExportTag, request.AppendTo([]byte{byte(request.Command())}))
	response := ask(b, carrier, kmsg.NewPtrListOffsetsResponse())
	if response.UnknownTags.Len() != 1 {
		t.Fatalf("%v: the response has %d tagged fields, want 1", request.Command(), response.UnknownTags.Len())
	}
	response.UnknownTags.Each(func(_ uint32, value []byte) {
		if proto.Command(value[0]) == proto.CommandError {
			e = new(proto.Error)
			if err := e.Decode(value[1:]); err != nil {
				t.Fatal(err)
			}
		}
	})
	return e
}

func TestAnIsolatedNodeExportsNoUsers(t *testing.T) {
	b := newBench(t)
	if e := exportError(t, b, &proto.MetadataRequest{}); e != nil {
		t.Fatalf("got %v, want the epoch", e)
	}
	b.views.SetStale("it cannot reach a controller")
	for _, request := range []proto.Message{&proto.MetadataRequest{}, &proto.DescribeAccessRequest{},
		&proto.DescribeBrokerRequest{Report: proto.KafkaDeadLetterReport}} {
		if e := exportError(t, b, request); e == nil || e.Text != errStaleExport.Text {
			t.Errorf("%v: got %v, want %v", request.Command(), e, errStaleExport)
		}
	}
}
