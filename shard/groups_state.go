package shard

import (
	"encoding/binary"
	"fmt"
)

// A partition of the groups topic has a manifest only once it has been fenced, which is stored from level 13 on.
// The manifest then comes before the coordinator's state:
//
//	groupsManifestMark u8 | length u32 | manifest | the coordinator's state
//
// The coordinator's state can't begin with that byte, because it begins with an epoch.
const groupsManifestMark = 0x80

// appendGroupsManifest appends the manifest of a partition of the groups topic, if it has one.
func (s *partitionState) appendGroupsManifest(b []byte) []byte {
	for _, p := range s.parts {
		if s.types()[p.order].section != sectionManifest {
			continue
		}
		start := len(b)
		if b = s.appendSection(b, p); len(b) > start {
			b[start] = groupsManifestMark
		}
	}
	return b
}

// restoreGroups loads the state of a partition of the groups topic.
func (s *partitionState) restoreGroups(state []byte) error {
	if len(state) >= sectionHeaderBytes && state[0] == groupsManifestMark {
		end := sectionHeaderBytes + int(binary.BigEndian.Uint32(state[1:]))
		if end > len(state) {
			return fmt.Errorf("partition state of %d bytes: the manifest is truncated", len(state))
		}
		if err := s.partBySection(sectionManifest).Restore(state[sectionHeaderBytes:end]); err != nil {
			return err
		}
		state = state[end:]
	}
	return s.parts[0].Restore(state)
}
