package inspect

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// MarkersLine describes the transaction markers that an index file repeats.
type MarkersLine struct {
	StableOffset core.Offset   `json:"stable_offset"`
	Aborted      []AbortedLine `json:"aborted"`
	// The outcome of the transactions in [UnknownFirst, UnknownNext) may be lost to corruption.
	UnknownFirst core.Offset `json:"unknown_first"`
	UnknownNext  core.Offset `json:"unknown_next"`
}

// AbortedLine says that a producer's batches in [BaseOffset, NextOffset) are aborted.
type AbortedLine struct {
	ProducerID core.ProducerID `json:"producer_id"`
	BaseOffset core.Offset     `json:"base_offset"`
	NextOffset core.Offset     `json:"next_offset"`
}

func (l AbortedLine) text() string {
	return fmt.Sprintf("offsets [%d, %d) of producer %d", l.BaseOffset, l.NextOffset, l.ProducerID)
}

// newMarkersLine returns nil for an index without markers.
func newMarkersLine(m *format.Markers) *MarkersLine {
	if m.Empty() {
		return nil
	}
	l := &MarkersLine{m.Stable, []AbortedLine{}, m.Unknown.First, m.Unknown.Next}
	for _, r := range m.Aborted.Ranges() {
		l.Aborted = append(l.Aborted, AbortedLine{r.Producer, r.First, r.Next})
	}
	return l
}

// text returns the lines that follow an index's own line.
func (l *MarkersLine) text() string {
	if l == nil {
		return ""
	}
	var b strings.Builder
	fmt.Fprintf(&b, "\n            markers    stable offset %d", l.StableOffset)
	if l.UnknownFirst < l.UnknownNext {
		fmt.Fprintf(&b, "; the markers for offsets [%d, %d) may be lost to corruption", l.UnknownFirst,
			l.UnknownNext)
	}
	for _, r := range l.Aborted {
		b.WriteString("\n            aborted    " + r.text())
	}
	return b.String()
}

func describeMarker(payload []byte) string {
	var m format.Marker
	if err := m.Parse(payload); err != nil {
		return err.Error()
	}
	outcome := "abort"
	if m.Commit {
		outcome = "commit"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s, %d intents, stable offset %d", outcome, len(m.Intents), m.Stable)
	for _, r := range m.Runs() {
		b.WriteString(", " + outcome + "s " + AbortedLine{r.Producer, r.First, r.Next}.text())
	}
	return b.String()
}

// checkMarker checks that a marker is well formed and refers only to offsets before it.
func checkMarker(r *Report, name string, h *format.FrameHeader, payload []byte) {
	var m format.Marker
	if err := m.Parse(payload); err != nil {
		r.corruptf(name, "log entry %d: %v", h.Index, err)
	} else if m.Stable > h.BaseOffset || slices.ContainsFunc(m.Runs(), func(a format.AbortedRange) bool {
		return a.First > a.Next || a.Next > h.BaseOffset
	}) {
		r.corruptf(name, "log entry %d: the transaction marker at offset %d has invalid offsets: %s", h.Index,
			h.BaseOffset, describeMarker(payload))
	}
}

func sameMarkers(a, b *format.Markers) bool {
	return a.Stable == b.Stable && slices.Equal(a.Aborted.Ranges(), b.Aborted.Ranges())
}
