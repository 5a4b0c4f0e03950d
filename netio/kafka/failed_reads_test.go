package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
)

func TestAFailedFetchIsReportedUntilMessagesArrive(t *testing.T) {
	for _, version := range []int16{12, 13} { // by name and by ID
		b := newBench(t)
		ask(b, produce(9, -1, testBatch(t, "a"), 0), &kmsg.ProduceResponse{})
		for _, step := range []struct {
			err  *proto.Error
			want int
		}{{proto.CodeOverloaded.Errorf("busy"), 0}, {proto.CodeStorageError.Errorf("unreadable"), 1}, {nil, 0}} {
			b.rejection = step.err
			ask(b, fetchFrom(version, 0, 0), &kmsg.FetchResponse{})
			got := b.reactor.FailedReads()
			if len(got) != step.want || len(got) > 0 && (got[0].Topic != "orders" || got[0].Code != step.err.Code) {
				t.Errorf("version %d, after %v: got %+v, want %d failures", version, step.err, got, step.want)
			}
		}
	}
}
