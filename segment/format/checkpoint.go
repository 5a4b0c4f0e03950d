package format

import (
	"encoding/binary"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// CheckpointEntryBytes is the size of one entry:
//
//	0 partition u64 | 8 term u32 | 12 vote u32 | 16 flags u8 | 17 commit u56 | 24 generation u32 |
//	28 segment u32 | 32 generation start u64 | 40 log start u64 | 48 position u64 |
//	56 sealed index u64 | 64 sealed next offset u64 | 72 durable index u64
const CheckpointEntryBytes = 80

// SealedPoint is a position in a partition's segments below which everything is durable in
// segments. Recovery starts reading there.
type SealedPoint struct {
	Segment    core.SegmentNumber // 0: no segment yet
	Position   int64              // in the segment's file, 4 KiB aligned
	Index      core.Index         // of the last frame below the position
	NextOffset core.Offset        // after that frame
}

// CheckpointJournal is the partition ID of the checkpoint entry that describes the journal itself.
// That entry's Commit field identifies the first journal write (group) that is still needed.
// Earlier groups were freed by recycling, and must not be replayed even if they are still on disk.
const CheckpointJournal core.PartitionID = 0

// JournalCheckpoint returns the checkpoint entry that describes the journal itself. Its Durable
// field holds an ID of the machine boot during which replicated logs were written, or 0 if none
// were written.
func JournalCheckpoint(floor, boot uint64) *Checkpoint {
	return &Checkpoint{Partition: CheckpointJournal, Commit: core.Index(floor),
		Durable: core.Index(boot)}
}

// CheckpointFlags are set only by cluster nodes, except for CheckpointReleased.
type CheckpointFlags uint8

const (
	// CheckpointReplicated means that entries after Commit may be truncated, even durable ones.
	CheckpointReplicated CheckpointFlags = 1 << iota
	// CheckpointSuspect means that the log may be missing entries that it acknowledged.
	CheckpointSuspect
	// CheckpointDropped invalidates everything that the journal held for the partition before this
	// entry. As long as no later entry exists for the partition, its directory is invalid too.
	CheckpointDropped
	// CheckpointCopied accompanies CheckpointDropped when a finished copy replaces the directory.
	CheckpointCopied
	// CheckpointSetAside means that a leader contradicted entries that the log had committed, so
	// the log must not be overwritten. It requires core.LevelSafeguards.
	CheckpointSetAside
	// CheckpointStateLost means that the log's state files lack the effect of corrupt entries. Releases
	// before 0.4 ignore it.
	CheckpointStateLost
	// CheckpointReleased invalidates everything that the journal held for the partition before this entry,
	// because another shard's journal has taken over. The directory stays valid. It requires core.LevelProgress.
	CheckpointReleased
)

const checkpointCommitMask = 1<<56 - 1

// Checkpoint restates the journal's state for one partition, so that the file that held that state
// can be recycled. Each entry is self-contained.
type Checkpoint struct {
	Partition       core.PartitionID
	Term            core.Term
	Vote            uint32 // the leader that the replica promised to follow in Term, or 0
	Flags           CheckpointFlags
	Commit          core.Index
	Generation      core.Generation
	GenerationStart core.Index
	LogStart        core.Offset
	Sealed          SealedPoint
	Durable         core.Index // highest index known durable
}

// AppendCheckpoint appends the entry's encoding to b.
func AppendCheckpoint(b []byte, c *Checkpoint) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(c.Partition))
	b = binary.BigEndian.AppendUint32(b, uint32(c.Term))
	b = binary.BigEndian.AppendUint32(b, c.Vote)
	b = binary.BigEndian.AppendUint64(b, uint64(c.Flags)<<56|uint64(c.Commit)&checkpointCommitMask)
	b = binary.BigEndian.AppendUint32(b, uint32(c.Generation))
	b = binary.BigEndian.AppendUint32(b, uint32(c.Sealed.Segment))
	b = binary.BigEndian.AppendUint64(b, uint64(c.GenerationStart))
	b = binary.BigEndian.AppendUint64(b, uint64(c.LogStart))
	b = binary.BigEndian.AppendUint64(b, uint64(c.Sealed.Position))
	b = binary.BigEndian.AppendUint64(b, uint64(c.Sealed.Index))
	b = binary.BigEndian.AppendUint64(b, uint64(c.Sealed.NextOffset))
	return binary.BigEndian.AppendUint64(b, uint64(c.Durable))
}

// Frame returns a checkpoint frame with only this entry.
func (c *Checkpoint) Frame() []byte {
	payload := AppendCheckpoint(nil, c)
	h := FrameHeader{Kind: FrameCheckpoint, Bytes: uint32(len(payload)), PayloadCRC: proto.CRC(payload)}
	return h.Append(nil, payload)
}

// ParseCheckpoints calls each for every entry of a checkpoint frame's payload.
func ParseCheckpoints(payload []byte, each func(*Checkpoint)) error {
	if len(payload)%CheckpointEntryBytes != 0 {
		return fmt.Errorf("checkpoint: payload of %d bytes is not a multiple of %d", len(payload),
			CheckpointEntryBytes)
	}
	for ; len(payload) > 0; payload = payload[CheckpointEntryBytes:] {
		b := payload
		each(&Checkpoint{
			Partition:       core.PartitionID(binary.BigEndian.Uint64(b)),
			Term:            core.Term(binary.BigEndian.Uint32(b[8:])),
			Vote:            binary.BigEndian.Uint32(b[12:]),
			Commit:          core.Index(binary.BigEndian.Uint64(b[16:]) & checkpointCommitMask),
			Flags:           CheckpointFlags(b[16]),
			Generation:      core.Generation(binary.BigEndian.Uint32(b[24:])),
			GenerationStart: core.Index(binary.BigEndian.Uint64(b[32:])),
			LogStart:        core.Offset(binary.BigEndian.Uint64(b[40:])),
			Sealed: SealedPoint{
				Segment:    core.SegmentNumber(binary.BigEndian.Uint32(b[28:])),
				Position:   int64(binary.BigEndian.Uint64(b[48:])),
				Index:      core.Index(binary.BigEndian.Uint64(b[56:])),
				NextOffset: core.Offset(binary.BigEndian.Uint64(b[64:])),
			},
			Durable: core.Index(binary.BigEndian.Uint64(b[72:])),
		})
	}
	return nil
}
