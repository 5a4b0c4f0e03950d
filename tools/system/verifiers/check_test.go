package main

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
)

func sent(partition, offset, value int) string {
	return fmt.Sprintf(`{"name":"producer_send_success","partition":%d,"offset":%d,"value":"%d"}`+"\n", partition, offset, value)
}

func received(offset, value int) string {
	return fmt.Sprintf(`{"name":"record_data","partition":0,"offset":%d,"value":"%d"}`+"\n", offset, value)
}

func committed(partition, next int, success bool) string {
	return fmt.Sprintf(`{"name":"offsets_committed","offsets":[{"partition":%d,"offset":%d}],"success":%t}`+"\n",
		partition, next, success)
}

func acked(partition, offset int, success bool) string {
	return fmt.Sprintf(`{"name":"offsets_acknowledged","partitions":[{"partition":%d,"offsets":[%d]}],"success":%t}`+"\n",
		partition, offset, success)
}

// wantError checks that err starts with want, or is nil if want is empty.
func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.HasPrefix(err.Error(), want) {
		t.Errorf("got the error %v, want %q", err, want)
	}
}

func TestCheckerFindsLossAndReordering(t *testing.T) {
	first, second := received(0, 10), received(1, 11)
	// Each case changes a part of a correct history with two messages.
	for name, test := range map[string]struct {
		producer, consumer, share string
		stored                    []int64
		want                      string
	}{
		"correct":             {},
		"failed commit":       {consumer: first + committed(0, 1, false) + first + second},
		"failed ack":          {share: second + acked(0, 1, false) + first + second},
		"lost":                {stored: []int64{10}, want: "producer reported message 11 at offset 1"},
		"overwritten":         {stored: []int64{10, 12}, want: "producer reported message 11 at offset 1"},
		"reordered":           {stored: []int64{11, 10}, want: "message 10 is stored after message 11"},
		"stored twice":        {stored: []int64{10, 11, 11}, want: "message 11 is stored after message 11"},
		"offset reused":       {producer: sent(0, 0, 9) + sent(0, 0, 10), want: "producer: offset 0 of partition 0 changed"},
		"failed send":         {producer: `{"name":"producer_send_error"}` + "\n", want: "producer: a send failed"},
		"not consumed":        {consumer: first, want: "consumer has not received offset 1"},
		"not shared":          {share: second, want: "share-consumer has not received offset 0"},
		"consumed in reverse": {consumer: second + first, want: "consumer: received offset 1 of partition 0 before"},
		"wrong value":         {share: first + received(1, 12), want: "share-consumer reported message 12"},
		"lost commit":         {consumer: first + committed(0, 1, true) + first, want: "consumer: received offset 0 of partition 0 again"},
		"lost ack":            {share: first + acked(0, 0, true) + first, want: "share-consumer: received offset 0 of partition 0 again"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistory()
			h.read(producer, strings.NewReader(cmp.Or(test.producer, sent(0, 0, 10)+sent(0, 1, 11))))
			h.read(consumer, strings.NewReader(cmp.Or(test.consumer, first+second)))
			h.read(shareConsumer, strings.NewReader(cmp.Or(test.share, first+second)))
			h.expectProducerExit()
			h.exited(producer, nil)
			if test.stored == nil {
				test.stored = []int64{10, 11}
			}
			var stored []message
			for offset, value := range test.stored {
				stored = append(stored, message{position{0, int64(offset)}, value})
			}
			wantError(t, cmp.Or(h.checkDelivered(), h.checkStored(stored)), test.want)
		})
	}
}

func TestCheckerFindsAStuckClient(t *testing.T) {
	for _, stuck := range clientNames {
		h := newHistory()
		// advance finishes an offset everywhere, except that the named client fails on partition 4.
		advance := func(offset int, failing string) {
			for p := range partitions {
				if failing != producer || p != 4 {
					h.read(producer, strings.NewReader(sent(p, offset, offset)))
				}
				h.read(consumer, strings.NewReader(committed(p, offset+1, failing != consumer || p != 4)))
				h.read(shareConsumer, strings.NewReader(acked(p, offset, failing != shareConsumer || p != 4)))
			}
		}
		advance(0, "")
		ends := h.ends()
		advance(1, stuck)
		wantError(t, h.checkProgress(ends), stuck+" is stuck at offset 1 of partition 4")
		advance(2, "")
		wantError(t, h.checkProgress(ends), "")
		h.exited(stuck, nil)
		wantError(t, h.checkProgress(ends), stuck+" exited")
	}
}
