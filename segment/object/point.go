package object

import "fmt"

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
	for rest := state[min(sectionsAt, len(state)):]; len(rest) >= sectionHeaderBytes; {
		kind, n, body := rest[0], uint64(be.Uint32(rest[1:])), rest[sectionHeaderBytes:]
		if n > uint64(len(body)) {
			break
		}
		if kind == ManifestSection {
			return ParseManifest(body[:n])
		}
		rest = body[n:]
	}
	return nil, fmt.Errorf("%w: the restore point has no manifest", ErrCorrupt)
}
