package object

import (
	"fmt"
	"iter"

	"github.com/pulsemq/pulsemq/core"
)

// A restore point is an encoded transfer.Piece with a state. The owner's part of that state is a list
// of sections, the last of which is the manifest. Package shard defines the other sections. The topic's
// ID comes last, and is removed before the state is installed.
//
//	state   [version 2][section]...[topic ID 16]
//	section [kind 1|length 4|bytes]
//
// The restore points of the groups topic have the coordinator's state instead of the sections.
const (
	// ManifestSection is the kind of the manifest's section, in restore points and state files.
	ManifestSection = 8
	// IDsSection begins with the offset after the last batch that has attributes.
	IDsSection = 4
	// IntentsSection describes the transactions at the end of the log.
	IntentsSection = 6

	stateVersion       = 2
	sectionsAt         = 2
	sectionHeaderBytes = 5
)

// AppendPointManifest appends the manifest's section to the other sections of a state.
func AppendPointManifest(state []byte, m *Manifest) []byte {
	body := len(state) + sectionHeaderBytes
	state = m.Append(append(state, ManifestSection, 0, 0, 0, 0))
	be.PutUint32(state[body-4:], uint32(len(state)-body))
	return state
}

// PointManifest returns the manifest in the owner's part of a restore point's state.
func PointManifest(state []byte) (*Manifest, error) {
	for kind, body := range sections(state) {
		if kind == ManifestSection {
			return ParseManifest(body)
		}
	}
	return nil, fmt.Errorf("%w: the restore point has no manifest", ErrCorrupt)
}

// ExtendPointState adapts the owner's part of a state, which may be empty, to a manifest that has later
// records. Nothing is known about those records, so with hasIDs they all count as having attributes.
func ExtendPointState(state []byte, m *Manifest, hasIDs bool) []byte {
	b, ids := be.AppendUint16(nil, stateVersion), appendInt(nil, core.Offset(0))
	add := func(kind byte, body []byte) { b = append(be.AppendUint32(append(b, kind), uint32(len(body))), body...) }
	for kind, body := range sections(state) {
		switch {
		case kind == IDsSection && len(body) >= len(ids):
			ids = append(ids, body[len(ids):]...)
		case kind != ManifestSection && kind != IntentsSection:
			add(kind, body)
		}
	}
	if be.PutUint64(ids, uint64(m.Next)); hasIDs {
		add(IDsSection, ids)
	}
	return AppendPointManifest(b, m)
}

// sections iterates over a state's sections, up to the first one that is truncated.
func sections(state []byte) iter.Seq2[byte, []byte] {
	return func(yield func(byte, []byte) bool) {
		for rest := state[min(sectionsAt, len(state)):]; len(rest) >= sectionHeaderBytes; {
			kind, n, body := rest[0], uint64(be.Uint32(rest[1:])), rest[sectionHeaderBytes:]
			if n > uint64(len(body)) || !yield(kind, body[:n]) {
				return
			}
			rest = body[n:]
		}
	}
}
