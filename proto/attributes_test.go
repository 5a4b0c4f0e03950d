package proto

import (
	"errors"
	"reflect"
	"strings"
	"testing"
)

func TestAttributesRoundTripThroughHeaders(t *testing.T) {
	want := Attributes{ID: []byte("a"), Delay: 7, ExpiresAt: AttributeMsMax, Priority: PriorityMax}
	headers, text := make([]Header, 0, 4), make([]byte, 0, AttributeTextBytesMax)
	var got Attributes
	allocations := testing.AllocsPerRun(10, func() {
		got, _ = AttributesOf(want.AppendHeaders(headers, text))
	})
	if !reflect.DeepEqual(got, want) || allocations > 0 {
		t.Errorf("%+v with %v allocations", got, allocations)
	}
}

func TestBadAttributesAreRejected(t *testing.T) {
	for _, line := range []string{"mq-delay=", "mq-delay=-1", "mq-delay=1s", "mq-priority=256",
		"mq-expires-at=18446744073709551617", "mq-delay=1 mq-deliver-at=1",
		"mq-id=" + strings.Repeat("x", IDBytesMax+1)} {
		var headers []Header
		for _, field := range strings.Fields(line) {
			key, value, _ := strings.Cut(field, "=")
			headers = append(headers, Header{[]byte(key), []byte(value)})
		}
		if _, err := AttributesOf(headers); !errors.Is(err, CodeInvalidRequest) {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func TestStoredBatchesWithAttributesSuitOlderReaders(t *testing.T) {
	for _, id := range []int64{ProducerIDNone, 0, AttributesProducerIDMax, 1<<62 + 5} {
		var builder BatchBuilder
		builder.Reset(CodecZstd)
		builder.UseAttributes()
		builder.Append(&Record{Value: make([]byte, 1000)})
		b, _ := builder.Build()
		if id != ProducerIDNone {
			b.SetProducer(id, 0, 3)
		}
		// Older brokers hold what is produced to the rules of what is stored.
		if (ValidateHeader(b, len(b)) == nil) != (id <= AttributesProducerIDMax) ||
			ValidateStoredHeader(b, len(b)) == nil || !b.HasAttributes() {
			t.Errorf("producer %d sends % x", id, b[:BatchHeaderBytes])
		}
		b.MarkStored()
		empty, _, _ := new(BatchFilter).Append(nil, b, 0, func(*Record) bool { return false })
		for _, b := range []Batch{b, empty} {
			if ValidateStoredHeader(b, len(b)) != nil || b.ValidateCRC() != nil ||
				!b.HasAttributes() || b.ProducerID() != id || b.ProducerEpoch() < 0 ||
				b.BaseSequence() < 0 {
				t.Errorf("of producer %d is stored % x", id, b[:BatchHeaderBytes])
			}
		}
	}
}
