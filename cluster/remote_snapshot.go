package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	remoteSnapshotMagic   = "PMQMETAD"
	remoteSnapshotVersion = 1
)

// RemoteSnapshot is a snapshot of the metadata as it is stored in the bucket.
//
//	"PMQMETAD" | version u16 | cluster ID, as a string | token u64 | snapshot | CRC-32C u32
//
// The checksum covers everything before it.
type RemoteSnapshot struct {
	// ClusterID and Token must match the object's key, and so must the state's epoch.
	ClusterID string
	Token     uint64
	State     *Metadata
}

// AppendRemoteSnapshot appends the object that holds the state under the newest token. It includes
// a standalone broker's topic defaults, because a restore may not have the broker's configuration.
func (m *Metadata) AppendRemoteSnapshot(b []byte) []byte {
	state := m
	if m.defaults == nil {
		state = m.Clone()
		state.defaults = &clusterDefaults{settings: m.PlanMissingDefaults(m.Defaults()).Settings}
	}
	start := len(b)
	b = binary.BigEndian.AppendUint16(append(b, remoteSnapshotMagic...), remoteSnapshotVersion)
	b = binary.BigEndian.AppendUint64(appendText(b, m.options.ClusterID), m.remote.Newest().Token)
	b = state.AppendSnapshot(b)
	return binary.BigEndian.AppendUint32(b, proto.CRC(b[start:]))
}

// ParseRemoteSnapshot reads what AppendRemoteSnapshot wrote. The state gets the given options.
func ParseRemoteSnapshot(object []byte, o Options) (RemoteSnapshot, error) {
	end := len(object) - crc32.Size
	r := reader{core.Decoder{Rest: object[:max(0, end)]}}
	if string(r.Take(len(remoteSnapshotMagic))) != remoteSnapshotMagic {
		return RemoteSnapshot{}, errors.New("the object is not a snapshot of PulseMQ's metadata")
	}
	if proto.CRC(object[:end]) != binary.BigEndian.Uint32(object[end:]) {
		return RemoteSnapshot{}, errors.New("the metadata snapshot is corrupt: its checksum is wrong")
	}
	if version := r.U16(); version != remoteSnapshotVersion {
		return RemoteSnapshot{}, fmt.Errorf(
			"the metadata snapshot's header has version %d, but this build reads version %d: use a newer release",
			version, remoteSnapshotVersion)
	}
	s := RemoteSnapshot{ClusterID: r.text(), Token: r.U64(), State: NewMetadata(o)}
	if err := s.State.Restore(r.Rest); err != nil {
		return RemoteSnapshot{}, err
	}
	if err := s.State.Readable(); err != nil {
		return RemoteSnapshot{}, err
	}
	return s, nil
}
