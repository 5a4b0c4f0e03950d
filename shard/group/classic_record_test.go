package group

import (
	"bytes"
	"encoding/hex"
	"testing"

	"github.com/pulsemq/pulsemq/shard/progress"
)

// Golden records: a stable classic group with one member, and a queue group with settings.
var kafkaRecords = []string{
	"0100020200" + "01" + "0161000163016801904ea09c0102000000" + "00" +
		"0301" + "08636f6e73756d6572" + "0572616e6765" + "01" + "020102" + "010572616e6765" +
		"0109",
	"0101000005" + "0000" + "00000001" + "00003a98",
	// Wide records: a consumer of topic "t", and a classic member whose metadata has every kind of token.
	"0110020200" + "010174" + "01" + "0004010001" + "01" + "0161000163016801904ea09c01020001" +
		"01" + "07000000000000000000000000000000" + "01" + "01010102",
	"0110020200" + "0201740175" + "00" + "01" + "0161000163016801904ea09c01020000" + "00" +
		"0301" + "08636f6e73756d6572" + "0572616e6765" + "01" + "00" + "010572616e6765" + "07" + "0e" + "0409" + "15" + "06" + "0302",
}

func TestKafkaGroupRecords(t *testing.T) {
	var groups []*Group
	for _, text := range kafkaRecords {
		record, _ := hex.DecodeString(text)
		g, err := parseRecord("g", record, 1)
		if err != nil || !bytes.Equal(g.AppendRecord(nil), record) || g.Size() < len(record) {
			t.Fatalf("%s: %+v, %v", text, g, err)
		}
		groups = append(groups, g)
	}
	if c, m := groups[0].classic, groups[0].Members[0].classic; c.phase != classicStable ||
		c.generation != 1 || c.leader != "a" || c.protocol != "range" ||
		string(m.assignment) != "\x01\x02" {
		t.Errorf("%+v, %+v", c, m)
	}
	if g := groups[2]; g.Topics[0].Name != "t" || !g.Members[0].subscribesTo(g.Topics[0]) {
		t.Errorf("%+v", g)
	}
	if g := groups[3]; string(g.decode(g.Members[0].classic.protocols[0].Metadata)) != "\x09\x00\x00\x00\x05\x00\x01u\x00\x01t\x00\x01u" {
		t.Errorf("%+v", g.Members[0].classic)
	}
	if s := groups[1].shareSettings; s.Earliest != 1 || s.LeaseMillis != 15_000 {
		t.Errorf("%+v", s)
	}
}

func FuzzKafkaGroupRecords(f *testing.F) {
	for _, text := range kafkaRecords {
		record, _ := hex.DecodeString(text)
		f.Add(record)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if g, err := parseRecord("g", b, 1); err == nil {
			g.AppendRecord(nil)
			g.subscribed()
		}
		if offset, epoch, metadata, code := progress.ParseOffset(b); code == 0 &&
			!bytes.Equal(progress.AppendOffset(offset, epoch, metadata), b) {
			t.Errorf("the offset %x is written otherwise", b)
		}
	})
}
