package format

import (
	"fmt"
	"path"
	"strconv"
	"strings"

	"github.com/pulsemq/pulsemq/core"
)

// File names in the data directory. Topic names are never used in paths.

// MetaDir holds the data directory's identity.
const MetaDir = "meta"

// TopicsDir holds a directory per topic.
const TopicsDir = "topics"

// LayoutDir returns the directory for the journals of one shard layout.
func LayoutDir(layout uint32) string { return fmt.Sprintf("layout-%d", layout) }

// ShardDir returns the directory for one shard's journal files.
func ShardDir(layout uint32, shard core.ShardID) string {
	return path.Join(LayoutDir(layout), fmt.Sprintf("shard-%02d", shard))
}

// JournalPath returns the path of one file of a shard's journal.
func JournalPath(layout uint32, shard core.ShardID, number uint32) string {
	return path.Join(ShardDir(layout, shard), fmt.Sprintf("journal-%04d.jnl", number))
}

// PartitionDir returns the directory for a partition's segments.
func PartitionDir(topic core.TopicID, number core.PartitionNumber) string {
	return path.Join(TopicsDir, topic.String(), strconv.FormatUint(uint64(number), 10))
}

// CopiesDir holds logs that were copied from other replicas and have not yet replaced the local
// logs.
const CopiesDir = "copies"

// CopyDir returns the directory for a partition's copy.
func CopyDir(id core.PartitionID) string {
	return path.Join(CopiesDir, strconv.FormatUint(uint64(id), 10))
}

// SegmentName returns the name of a segment's files, without the extension.
func SegmentName(base core.Offset, segment core.SegmentNumber) string {
	var room [20 + 1 + 10]byte
	return string(AppendSegmentName(room[:0], base, segment))
}

// Stem returns the path of a segment's files in a directory, without the extension.
func (h *FileHeader) Stem(dir string) string {
	return path.Join(dir, SegmentName(h.BaseOffset, h.Segment))
}

// AppendSegmentName appends the result of SegmentName to b.
func AppendSegmentName(b []byte, base core.Offset, segment core.SegmentNumber) []byte {
	b = appendDigits(b, uint64(base), 20)
	b = append(b, '-')
	return appendDigits(b, uint64(segment), 10)
}

// appendDigits appends a number padded with leading zeros.
func appendDigits(b []byte, n uint64, width int) []byte {
	start := len(b)
	for range width {
		b = append(b, '0')
	}
	for i := len(b) - 1; n > 0 && i >= start; i-- {
		b[i] = byte('0' + n%10)
		n /= 10
	}
	return b
}

// Extensions of a segment's files.
const (
	LogExtension   = ".log"
	IndexExtension = ".index"
	StateExtension = ".state"
	// KeepExtension is that of an empty file, whose segment is quarantined instead of deleted.
	KeepExtension = ".keep"
)

// ParseSegmentName parses a name made of SegmentName's result and an extension.
func ParseSegmentName(name string) (base core.Offset, segment core.SegmentNumber, extension string,
	ok bool) {
	stem, extension, found := strings.Cut(name, ".")
	if !found || len(stem) != 20+1+10 || stem[20] != '-' {
		return 0, 0, "", false
	}
	b, err := strconv.ParseInt(stem[:20], 10, 64)
	if err != nil || b < 0 {
		return 0, 0, "", false
	}
	n, err := strconv.ParseUint(stem[21:], 10, 32)
	if err != nil {
		return 0, 0, "", false
	}
	return core.Offset(b), core.SegmentNumber(n), "." + extension, true
}

// ScrubPositionPath returns the file in which a shard saves its scrubber's progress.
func ScrubPositionPath(shard core.ShardID) string {
	return fmt.Sprintf("%s/scrub-%02d", MetaDir, shard)
}

// CorruptionPath returns the file in which a shard saves its list of corrupt offsets.
func CorruptionPath(shard core.ShardID) string {
	return fmt.Sprintf("%s/corrupt-%02d", MetaDir, shard)
}

const discardPrefix = "discard-"

// DiscardPath returns the empty file that asks the next startup to discard a partition's replica.
func DiscardPath(id core.PartitionID) string {
	return discardPrefix + strconv.FormatUint(uint64(id), 10)
}

// ParseDiscardPath parses the result of DiscardPath.
func ParseDiscardPath(name string) (core.PartitionID, bool) {
	id, err := strconv.ParseUint(strings.TrimPrefix(name, discardPrefix), 10, 64)
	return core.PartitionID(id), err == nil && name == DiscardPath(core.PartitionID(id))
}
