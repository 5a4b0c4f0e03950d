package handover

import (
	"encoding/hex"
	"reflect"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue/limit"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

var (
	goldenSection = Section{Group: "g", Level: 1, Identity: 2,
		Jobs:   []window.MovedJobs{{Range: window.Range{Base: 3, Next: 7}, State: window.MovedShared, Attempts: 5, Wait: 300}},
		Keys:   []window.KeyWait{{Hash: 6, Wait: 7}},
		Shares: []limit.Share{{Partition: 8, Epoch: 9, Number: 10, Responded: 11, Held: 12, Wanted: 13, Inherited: 14}},
		Last:   true, OtherKeyWait: 15,
		Limiter: limit.State{WarmUp: 16, TokenWait: 17, BreakerOpen: true, BreakerAge: 18, Succeeded: 19, Failed: 20}}
	goldenRanges = []proto.SettledRange{{BaseOffset: 3, NextOffset: 7, Attempt: 5, Outcome: proto.SettlementAck, DelayMs: 300}}
)

func TestSectionLayout(t *testing.T) {
	const want = "2a" + "0167010000000000000002" + "0103040205ac02" + "01000000000000000607" + "0108090a0b0c0d0e" +
		"010f10110100121314"
	body := Encode(42, []Section{goldenSection})[0]
	epoch, sections, ok := Parse(body)
	if hex.EncodeToString(body) != want || !ok || epoch != 42 || !reflect.DeepEqual(sections, []Section{goldenSection}) {
		t.Errorf("%x is read as epoch %d, %+v", body, epoch, sections)
	}
	for n := 2; n < len(body); n++ {
		if _, _, ok := Parse(body[:n]); ok {
			t.Errorf("the first %d bytes were accepted", n)
		}
	}
}

func TestSettleLayout(t *testing.T) {
	body := EncodeSettle("g", goldenRanges)
	group, ranges, ok := ParseSettle(body)
	if hex.EncodeToString(body) != "01670103040500ac02" || !ok || group != "g" || !slices.Equal(ranges, goldenRanges) {
		t.Errorf("%x is read as group %q, %+v", body, group, ranges)
	}
	for _, r := range []proto.SettledRange{{Attempt: 1, Outcome: proto.SettlementDiscard}, {Outcome: proto.SettlementReject}} {
		if _, _, ok := ParseSettle(EncodeSettle("g", []proto.SettledRange{r})); ok {
			t.Errorf("an operator's outcome was accepted: %+v", r)
		}
	}
}

func TestALargeSectionIsSplit(t *testing.T) {
	large := Section{Group: "g", Last: true}
	for i := range 100_000 {
		large.Keys = append(large.Keys, window.KeyWait{Hash: uint64(i + 1), Wait: 3600e9})
	}
	var keys []window.KeyWait
	for _, body := range Encode(1, []Section{large}) {
		_, sections, ok := Parse(body)
		if !ok || len(body) > mail.MessageBodyBytesMax/4 {
			t.Fatalf("a body has %d bytes; valid: %v", len(body), ok)
		}
		for _, s := range sections {
			if keys = append(keys, s.Keys...); s.Last != (len(keys) == len(large.Keys)) {
				t.Fatalf("after %d keys, Last is %v", len(keys), s.Last)
			}
		}
	}
	if !slices.Equal(keys, large.Keys) {
		t.Errorf("got %d keys, want the original %d", len(keys), len(large.Keys))
	}
}

func FuzzParse(f *testing.F) {
	f.Add(Encode(42, []Section{goldenSection})[0])
	f.Fuzz(func(t *testing.T, body []byte) {
		epoch, sections, ok := Parse(body)
		if !ok {
			return
		}
		var again []Section
		for _, b := range Encode(epoch, sections) {
			_, list, _ := Parse(b)
			again = append(again, list...)
		}
		if !reflect.DeepEqual(again, sections) {
			t.Errorf("%+v became %+v", sections, again)
		}
	})
}

func FuzzParseSettle(f *testing.F) {
	f.Add(EncodeSettle("g", goldenRanges))
	f.Fuzz(func(t *testing.T, body []byte) {
		if group, ranges, ok := ParseSettle(body); ok {
			if name, again, _ := ParseSettle(EncodeSettle(group, ranges)); name != group || !slices.Equal(again, ranges) {
				t.Errorf("%+v became %+v", ranges, again)
			}
		}
	})
}
