package format

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A file of meta/ is a file header, a body, and the body's checksum. There is a
// copy of each beside it, because without them nothing of the folder can be used:
// one flipped bit must not cost that.

const (
	IdentityPath = MetaDir + "/identity"
	LayoutPath   = MetaDir + "/layout"
	ClockPath    = MetaDir + "/clock"

	CopySuffix       = ".copy"
	MetaFileBytesMax = 16 << 20
)

// ErrLayout reports a data folder whose meta/ does not fit what is in it.
var ErrLayout = errors.New("data directory")

// JournalFile is a journal file as meta/layout lists it. One that is missing is
// loss, never a fresh start.
type JournalFile struct {
	Number uint32
	Bytes  int64
}

// Layout is how the journals of a node are shared out among its shards. In meta/layout it is the
// number of shards u32, and for each the count u32 of its files, and for each of those number u32
// and bytes u64.
type Layout struct {
	// Number rises when the number of shards changes.
	Number uint32
	// Journals are the files of each shard.
	Journals [][]JournalFile
}

// Body is what meta/layout says, without its header and checksum.
func (l *Layout) Body() []byte {
	b := binary.BigEndian.AppendUint32(nil, uint32(len(l.Journals)))
	for _, list := range l.Journals {
		b = binary.BigEndian.AppendUint32(b, uint32(len(list)))
		for _, f := range list {
			b = binary.BigEndian.AppendUint32(b, f.Number)
			b = binary.BigEndian.AppendUint64(b, uint64(f.Bytes))
		}
	}
	return b
}

// ReadIdentity reads which folder this is, and of which cluster.
func ReadIdentity(files core.FS) (incarnation [16]byte, clusterID string, err error) {
	h, body, err := LoadMetaFile(files, IdentityPath)
	if err == nil && len(body) != 16 {
		err = fmt.Errorf("%w: %s: found a cluster id of %d bytes, but 16 are expected", ErrLayout,
			IdentityPath, len(body))
	}
	return h.Incarnation, hex.EncodeToString(body), err
}

// ReadLayout reads the layout of a folder.
func ReadLayout(files core.FS, incarnation [16]byte) (l Layout, err error) {
	h, b, err := LoadMetaFile(files, LayoutPath)
	if err != nil {
		return l, err
	}
	bad := fmt.Errorf("%w: %s: its lists are inconsistent", ErrLayout, LayoutPath)
	if h.Incarnation != incarnation {
		return l, fmt.Errorf("%w: %s has incarnation %x, but the data directory has %x",
			ErrFileForeign, LayoutPath,
			h.Incarnation, incarnation)
	}
	if len(b) < 4 {
		return l, bad
	}
	shards := binary.BigEndian.Uint32(b)
	if shards < 1 || shards > core.ShardsMax {
		return l, bad
	}
	l.Number, b = h.Layout, b[4:]
	for range shards {
		if len(b) < 4 {
			return l, bad
		}
		n := binary.BigEndian.Uint32(b)
		b = b[4:]
		if n == 0 || uint64(len(b)) < uint64(n)*12 {
			return l, bad
		}
		var list []JournalFile
		for range n {
			list = append(list, JournalFile{binary.BigEndian.Uint32(b),
				int64(binary.BigEndian.Uint64(b[4:]))})
			b = b[12:]
		}
		l.Journals = append(l.Journals, list)
	}
	if len(b) != 0 {
		return l, bad
	}
	return l, nil
}

// MakeMetaFile puts a file of meta/ around its body.
func MakeMetaFile(incarnation [16]byte, layout uint32, body []byte) []byte {
	h := FileHeader{Kind: FileMeta, Incarnation: incarnation, Layout: layout}
	b := make([]byte, FileHeaderBytes, FileHeaderBytes+len(body)+4)
	h.Put(b)
	b = append(b, body...)
	return binary.BigEndian.AppendUint32(b, proto.CRC(body))
}

// parseMetaFile decodes and verifies one.
func parseMetaFile(b []byte) (FileHeader, []byte, error) {
	h, err := ParseFileHeader(b)
	if err != nil {
		return h, nil, err
	}
	if h.Kind != FileMeta || len(b) < FileHeaderBytes+4 {
		return h, nil, fmt.Errorf("%w: found %v of %d bytes instead of a meta/ file",
			ErrFileHeader, h.Kind, len(b))
	}
	body := b[FileHeaderBytes : len(b)-4]
	if binary.BigEndian.Uint32(b[len(b)-4:]) != proto.CRC(body) {
		return h, nil, errors.New("meta/ file: checksum mismatch")
	}
	return h, body, nil
}

// CheckMetaFile verifies a file of meta/.
func CheckMetaFile(b []byte) error {
	_, _, err := parseMetaFile(b)
	return err
}

// LoadMetaFile reads what a file of meta/ says.
func LoadMetaFile(files core.FS, name string) (FileHeader, []byte, error) {
	b, _, err := ReadMetaFile(files, name)
	if err != nil {
		return FileHeader{}, nil, err
	}
	return parseMetaFile(b)
}

// ReadMetaFile reads a file of meta/, or its copy when the file is damaged: bad says how. A file
// that is missing is not made up for: somebody has taken it away.
func ReadMetaFile(files core.FS, name string) (b []byte, bad, err error) {
	b, err = ReadFile(files, name, MetaFileBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	if err == nil {
		err = CheckMetaFile(b)
	}
	if err == nil {
		return b, nil, nil
	}
	bad = fmt.Errorf("%w: %s: %w", ErrLayout, name, err)
	b, err = ReadFile(files, name+CopySuffix, MetaFileBytesMax)
	if err == nil {
		err = CheckMetaFile(b)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%w; its copy is also unusable: %w", bad, err)
	}
	return b, bad, nil
}
