package compact

import (
	"bytes"
	"errors"
	"math"
	"runtime"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/format/formattest"
)

// auditedLog returns two segments with every kind of content that an audit distinguishes.
func auditedLog(t *testing.T) *keyedLog {
	l, mixed := newKeyedLog(t), value("mixed", "body")
	mixed.Headers = []proto.Header{{Key: []byte("name"), Value: []byte("content")}}
	l.writes(proto.Record{Timestamp: 1, Value: []byte("no key")}, value("only", "v"), tombstone("young"))
	l.segment(func(w *formattest.SegmentWriter) {
		w.Write(w.Index, func() { l.frame(w, proto.CodecNone, -1, []proto.Record{value("twice", "old")}) })
		w.Write(w.Index, func() {
			w.Frame(format.FrameState, 0, []byte("state"))
			l.abortedBatch(w)
			l.frame(w, proto.CodecNone, -1, []proto.Record{value("twice", "older"), mixed})
			l.frame(w, proto.CodecNone, -1, []proto.Record{value("twice", "new")})
		})
	})
	return l
}

// changeText changes a text in the frame that the pass is about to copy.
func changeText(c *Pass, text string) {
	if i := bytes.Index(c.scanner.Payload, []byte(text)); i >= 0 {
		c.scanner.Payload[i]++
	}
}

// Each case misleads the pass only while it writes its output.
func TestAuditRejectsAFaultyOutput(t *testing.T) {
	for _, test := range []struct {
		name, want string
		trimOnly   bool
		fault      func(l *keyedLog, c *Pass)
	}{
		{name: "none", fault: func(*keyedLog, *Pass) {}},
		{name: "a key's only record", want: "lacks the newest record of 1 keys",
			fault: func(_ *keyedLog, c *Pass) { c.keys.add(hashKey([]byte("only")), 100, true) }},
		{name: "a young tombstone", want: "lacks the newest record of 1 keys",
			fault: func(_ *keyedLog, c *Pass) { c.droppable = 3 }},
		{name: "a record without a key", want: "offset 0 is missing",
			fault: func(_ *keyedLog, c *Pass) { c.LogStart = 1 }},
		{name: "a trim goes too far", want: "offset 3 is missing", trimOnly: true,
			fault: func(_ *keyedLog, c *Pass) { c.LogStart = 4 }},
		{name: "a state entry", want: "log entry 5 at offset 4 is missing", trimOnly: true,
			fault: func(_ *keyedLog, c *Pass) { c.TrimOnly = c.scanner.Frame.Kind != format.FrameState }},
		{name: "a young abort", want: "log entry 7 at offset 5 is missing",
			fault: func(_ *keyedLog, c *Pass) {
				if c.droppable = 0; c.scanner.Frame.Kind == format.FrameMarker {
					c.droppable, c.outcomes.flaggedFrom = math.MaxInt64, math.MaxInt64
				}
			}},
		{name: "a changed entry", want: "has changed",
			fault: func(_ *keyedLog, c *Pass) { c.scanner.Frame.Term++ }},
		{name: "a corrupt batch", want: "corrupt batch",
			fault: func(_ *keyedLog, c *Pass) { changeText(c, "only") }},
		{name: "a changed record", want: "records have changed",
			fault: func(_ *keyedLog, c *Pass) { changeText(c, "mixed") }},
		{name: "a changed value", want: "records have changed",
			fault: func(_ *keyedLog, c *Pass) { changeText(c, "body") }},
		{name: "a changed header name", want: "records have changed",
			fault: func(_ *keyedLog, c *Pass) { changeText(c, "name") }},
		{name: "a changed header value", want: "records have changed",
			fault: func(_ *keyedLog, c *Pass) { changeText(c, "content") }},
		{name: "a gap", want: "has a gap at offset 3",
			fault: func(l *keyedLog, c *Pass) { // the second input's first entry is corrupt while the pass reads it
				file := l.files.Get(l.t, l.segments[1].path(c.Dir))
				if h := &c.scanner.Frame; h.Kind == format.FrameData && (h.Index == 3 || h.Index == 10) {
					file[format.FileHeaderBytes+2*format.FrameHeaderBytes] ^= 1
				}
			}},
	} {
		t.Run(test.name, func(t *testing.T) {
			l := auditedLog(t)
			c, logStart := l.newPass(1<<30), core.Offset(0)
			if test.trimOnly {
				logStart = 3
			}
			c.TrimOnly, c.LogStart = test.trimOnly, logStart
			c.Transactions = &Transactions{}
			c.Stopped = func() bool {
				if c.TrimOnly, c.LogStart = test.trimOnly, logStart; len(c.Outputs) > 0 && c.Outputs[0].Index == nil {
					test.fault(l, c)
				}
				return false
			}
			c.Run()
			switch {
			case test.want == "" && (c.Err != nil || len(c.Outputs) != 1):
				t.Fatalf("got %v and %d outputs, want one output", c.Err, len(c.Outputs))
			case test.want == "":
			case !errors.Is(c.Err, ErrUnaccounted) || !strings.Contains(c.Err.Error(), test.want):
				t.Fatalf("got %v, want an error with %q", c.Err, test.want)
			case len(c.Outputs) > 0 || len(l.files.Names()) != len(l.segments):
				t.Fatalf("the pass has left %v", l.files.Names())
			}
		})
	}
}

func TestABatchWithRepeatedOffsetsDoesNotStopCompaction(t *testing.T) {
	l := newKeyedLog(t)
	l.segment(func(w *formattest.SegmentWriter) {
		b := w.Batch(0, proto.CodecNone, value("a", "old"), value("b", "v"))
		b[bytes.LastIndexByte(b, 'b')-2] = 0 // the offset delta comes before the key's length
		w.Write(0, func() { w.Frame(format.FrameData, 2, b) })
	})
	l.writes(value("a", "new"))
	c := l.newPass(1 << 30)
	if c.Run(); c.Err != nil || len(c.Outputs) != 1 {
		t.Errorf("got %v and %d outputs, want one output", c.Err, len(c.Outputs))
	}
}

// A mirror stores its source's missing offsets as an empty batch.
func TestAuditNeedsNoMemoryForAGap(t *testing.T) {
	l := newKeyedLog(t)
	l.segment(func(w *formattest.SegmentWriter) {
		w.Write(0, func() { w.Frame(format.FrameData, math.MaxInt32, proto.AppendEmptyBatch(nil, 0, math.MaxInt32, -1)) })
	})
	c := l.newPass(1 << 30)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	c.Run()
	runtime.ReadMemStats(&after)
	if bytes := after.TotalAlloc - before.TotalAlloc; c.Err != nil || len(c.Outputs) != 1 || bytes > 32<<20 {
		t.Errorf("got %v and %d outputs after allocating %d bytes, want one output", c.Err, len(c.Outputs), bytes)
	}
}
