package kafka

import (
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func captureLog(b *bench) *strings.Builder {
	out := new(strings.Builder)
	b.reactor.log = slog.New(slog.NewTextHandler(out, nil))
	return out
}

func TestOldMessageFormatIsLoggedOnce(t *testing.T) {
	for name, c := range map[string]struct {
		batch    []byte
		warnings int
	}{
		"short v0":     {(&kmsg.MessageV0{Value: []byte("a")}).AppendTo(nil), 1},
		"long v1":      {(&kmsg.MessageV1{Magic: 1, Value: make([]byte, 200)}).AppendTo(nil), 1},
		"truncated v2": {testBatch(t, "value")[:65], 0},
	} {
		for _, piece := range []int{1, 1000} {
			b := newBench(t)
			out := captureLog(b)
			for range 3 {
				for p := range slices.Chunk(request(1, produce(2, acksLeader, c.batch, 0)), piece) {
					b.receive(p)
				}
				if got := codeOfPart(next(b, 1, 2, kmsg.NewPtrProduceResponse())); got != codeInvalidRecord {
					t.Errorf("%s: got error %d, want %d", name, got, codeInvalidRecord)
				}
			}
			if strings.Count(out.String(), "old Kafka format") != c.warnings {
				t.Errorf("%s in pieces of %d bytes: want %d warnings, got:\n%s", name, piece, c.warnings, out)
			}
		}
	}
}

func TestRecompressionIsLogged(t *testing.T) {
	for value, want := range map[string]int{"zstd": 2, "uncompressed": 2, "producer": 0} {
		b := newBench(t)
		out := captureLog(b)
		ask(b, &kmsg.CreateTopicsRequest{Version: 5, Topics: []kmsg.CreateTopicsRequestTopic{{
			Topic: "logs", NumPartitions: 1, ReplicationFactor: 1,
			Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "compression.type", Value: &value}}}}},
			&kmsg.CreateTopicsResponse{})
		ask(b, &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "orders",
			Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "compression.type", Value: &value}}}}},
			&kmsg.AlterConfigsResponse{})
		if strings.Count(out.String(), "compression.type has no effect") != want {
			t.Errorf("%s: want %d warnings, got:\n%s", value, want, out)
		}
	}
}
