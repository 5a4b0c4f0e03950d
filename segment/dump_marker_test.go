package segment

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/inspect"
)

func TestOfflineToolsUnderstandMarkers(t *testing.T) {
	x := newTransactionLog(t, 1, tinySegments)
	x.transact(1, "a", false)
	x.mark(format.Marker{Aborted: []format.AbortedRange{{Producer: producerID(2), First: 0, Next: 9}}})
	x.roll(2)
	x.stop()
	g, out := x.log.segments[0], new(bytes.Buffer)
	indexPath := g.stem() + format.IndexExtension
	for _, name := range []string{g.path, indexPath} {
		if err := inspect.Dump(x.fs, name, inspect.NewReport(out, false)); err != nil {
			t.Fatal(err)
		}
	}
	run := fmt.Sprintf("offsets [0, 1) of producer %d", producerID(1))
	contains(t, out.String(), "abort, 0 intents, stable offset 1, aborts "+run, "markers    stable offset 1",
		"aborted    "+run)

	index, err := format.LoadIndex(x.fs, indexPath, &g.header, g.end())
	if err != nil {
		t.Fatal(err)
	}
	index.Markers = format.Markers{}
	if err := format.SaveIndex(x.fs, indexPath, &g.header, index); err != nil {
		t.Fatal(err)
	}
	out.Reset()
	if _, err := inspect.Verify(x.fs, inspect.NewReport(out, false)); err != nil {
		t.Fatal(err)
	}
	contains(t, out.String(), "the transaction marker at offset 1 has invalid offsets",
		"does not match its segment's transaction markers")
}
