package link

import (
	"bytes"
	"encoding/hex"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// frames has one frame of each kind, matching testdata/vectors.txt. Different releases communicate
// during an upgrade, so a released vector never changes and new frames get new vectors.
var frames = []struct {
	name   string
	append func(b []byte) []byte
}{
	{"hello", func(b []byte) []byte { return AppendHello(b, &testHello) }},
	{"hello-first-start", func(b []byte) []byte {
		return AppendHello(b, &Hello{Node: 1, DirectoryID: DirectoryID{1}, Start: 1, Shards: 1,
			Credit: 1 << 20})
	}},
	{"refuse", func(b []byte) []byte {
		return AppendRejection(b, &Rejection{Reason: ReasonCluster, Text: "another cluster"})
	}},
	{"ping", func(b []byte) []byte {
		return AppendPing(b, &Ping{MetadataEpoch: 77, DiskFree: 5 << 30, Load: 250,
			Heard: []core.NodeID{1, 3}})
	}},
	{"ping-alone", func(b []byte) []byte { return AppendPing(b, &Ping{}) }},
	{"beat", func(b []byte) []byte {
		return AppendBeat(b, &Beat{Timeout: 300 * time.Millisecond, SentAt: 77, Echo: 66, Silent: []core.NodeID{3}})
	}},
	{"probe", AppendProbe},
	{"batch", func(b []byte) []byte {
		b = AppendBatch(b, 9, 1, testEntries, 5)
		return append(b, "abcde"...)
	}},
	{"ack", func(b []byte) []byte { return AppendAck(b, 1234, []uint64{9, 7}) }},
	{"ack-credit-alone", func(b []byte) []byte { return AppendAck(b, 1234, nil) }},
	{"release", func(b []byte) []byte { return AppendRelease(b, 2, 1234) }},
	{"message", func(b []byte) []byte {
		m := Message{From: Address{2, 1}, To: Address{3, 0}, Kind: 0x0102, Body: []byte("hi")}
		return append(AppendMessage(b, &m), m.Body...)
	}},
}

var testHello = Hello{
	Cluster: ClusterID{0xc1, 15: 0xc2}, Node: 3, DirectoryID: DirectoryID{0x1a, 15: 0x1b},
	Start:  12,
	Levels: Levels{1, 2}, Shards: 4, Link: 2, Credit: 32 << 20,
}

var testEntries = []Entry{
	{Partition: 17, Epoch: 5, PreviousTerm: 4, PreviousIndex: 99, Commit: 98, Bytes: 5, Flags: 1},
	{Partition: 18, Epoch: 6, PreviousTerm: 6, PreviousIndex: 100, Commit: 100},
}

func readVectors(t testing.TB) map[string][]byte {
	t.Helper()
	text, err := os.ReadFile("testdata/vectors.txt")
	if err != nil {
		t.Fatal(err)
	}
	vectors := make(map[string][]byte)
	for line := range strings.Lines(string(text)) {
		name, digits, found := strings.Cut(strings.TrimSpace(line), " ")
		if !found || name == "#" {
			continue
		}
		if vectors[name], err = hex.DecodeString(digits); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	return vectors
}

func TestFramesMatchTheGoldenVectors(t *testing.T) {
	vectors := readVectors(t)
	for _, f := range frames {
		got := f.append(nil)
		if want, ok := vectors[f.name]; !ok || !bytes.Equal(got, want) {
			t.Errorf("the frame is\n%s %x\nand testdata/vectors.txt has\n%s %x", f.name, got,
				f.name, want)
		}
		delete(vectors, f.name)
	}
	for name := range vectors {
		t.Errorf("nothing makes the vector %s", name)
	}
}

// The golden vectors decode to the values that they were encoded from.
func TestFramesMatchTheGoldenVectorsAreRead(t *testing.T) {
	vectors := readVectors(t)
	head := func(name string) []byte {
		frame := vectors[name]
		h, err := DecodeHeader(frame)
		if err == nil {
			err = checkHead(frame[:HeaderBytes+h.HeadBytes])
		}
		if err != nil || h.FrameBytes() != len(frame) {
			t.Fatalf("%s: %+v of %d bytes, %v", name, h, len(frame), err)
		}
		return frame[HeaderBytes : HeaderBytes+h.HeadBytes]
	}
	if hello, err := decodeHello(head("hello")); err != nil || hello != testHello {
		t.Errorf("%+v, %v", hello, err)
	}
	if r := decodeRejection(head("refuse")); *r != (Rejection{ReasonCluster, "another cluster", true}) {
		t.Errorf("%+v", r)
	}
	var ping Ping
	if err := ping.decode(head("ping")); err != nil || ping.MetadataEpoch != 77 ||
		ping.DiskFree != 5<<30 || ping.Load != 250 ||
		len(ping.Heard) != 2 || ping.Heard[1] != 3 {
		t.Errorf("%+v, %v", ping, err)
	}
	ack, err := decodeAck(head("ack"), 2)
	if err != nil || ack.From != 2 || ack.Released != 1234 || ack.Sequences.Len() != 2 ||
		ack.Sequences.At(0) != 9 || ack.Sequences.At(1) != 7 {
		t.Errorf("%+v, %v", ack, err)
	}
	if r := decodeRelease(head("release")); r.From != 2 || r.Released != 1234 {
		t.Errorf("%+v", r)
	}
	frame := vectors["batch"]
	h, _ := DecodeHeader(frame)
	batch, err := decodeBatch(h, frame[HeaderBytes:])
	if err != nil || batch.Sequence != 9 || batch.To != 1 || batch.Cost != len(frame) ||
		string(batch.Frames) != "abcde" ||
		batch.Entries.Len() != 2 || batch.Entries.At(0) != testEntries[0] ||
		batch.Entries.At(1) != testEntries[1] {
		t.Errorf("%+v, %v", batch, err)
	}
	frame = vectors["message"]
	h, _ = DecodeHeader(frame)
	m, err := decodeMessage(h, frame[HeaderBytes:], 2, 3)
	if err != nil || m.From != (Address{2, 1}) || m.To != (Address{3, 0}) || m.Kind != 0x0102 ||
		string(m.Body) != "hi" || m.Cost != len(frame) {
		t.Errorf("%+v, %v", m, err)
	}
}

// A HELLO from a later release may have extra fields.
func TestHelloOfALaterRelease(t *testing.T) {
	want := testHello
	want.Epoch = 7
	later := AppendHello(nil, &want)
	later = finish(append(later, "more to say"...), 0, KindHello, 0)
	if hello, err := decodeHello(later[HeaderBytes:]); err != nil || hello != want {
		t.Errorf("%+v, %v", hello, err)
	}
}

// Checksums detect any flipped bit in a frame's head or a message's body. The storage frames in a
// batch have their own checksums.
func TestFlippedBits(t *testing.T) {
	for name, whole := range readVectors(t) {
		h, _ := DecodeHeader(whole)
		checked := len(whole)
		if h.Kind == KindBatch {
			checked -= h.BodyBytes
		}
		for bit := range 8 * checked {
			frame := bytes.Clone(whole)
			frame[bit/8] ^= 1 << (bit % 8)
			h, err := DecodeHeader(frame)
			if err == nil && HeaderBytes+h.HeadBytes <= len(frame) {
				err = checkHead(frame[:HeaderBytes+h.HeadBytes])
			}
			if err == nil && h.Kind == KindMessage && h.FrameBytes() == len(frame) {
				_, err = decodeMessage(h, frame[HeaderBytes:], 1, 2)
			}
			if err == nil && h.FrameBytes() <= len(frame) {
				t.Errorf("%s: bit %d is flipped and nobody sees it", name, bit)
			}
		}
	}
}
