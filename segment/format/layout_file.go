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

// A file in meta/ consists of a file header, a body and the body's checksum. Each file has a copy,
// because the data directory is unusable without these files and must survive a flipped bit.

const (
	IdentityPath = MetaDir + "/identity"
	LayoutPath   = MetaDir + "/layout"
	ClockPath    = MetaDir + "/clock"

	CopySuffix       = ".copy"
	MetaFileBytesMax = 16 << 20
)

// ErrLayout reports a data directory whose meta/ does not match its contents.
var ErrLayout = errors.New("data directory")

// JournalFile is a journal file as listed in meta/layout. A missing file is data loss, never a
// fresh start.
type JournalFile struct {
	Number uint32
	Bytes  int64
}

// Layout assigns a node's journal files to its shards. In meta/layout it is encoded as the number
// of shards (u32), then each shard's file count (u32) followed by each file's number (u32) and size
// (u64). A JournalDir follows if the journal is outside the data directory (feature level 5).
type Layout struct {
	// Number rises when the number of shards changes or the journal moves.
	Number uint32
	// Journals are the files of each shard.
	Journals [][]JournalFile
	// JournalDir is where those files are.
	JournalDir JournalDir
}

// Body returns the contents of meta/layout, without the header and checksum.
func (l *Layout) Body() []byte {
	b := binary.BigEndian.AppendUint32(nil, uint32(len(l.Journals)))
	for _, list := range l.Journals {
		b = binary.BigEndian.AppendUint32(b, uint32(len(list)))
		for _, f := range list {
			b = binary.BigEndian.AppendUint32(b, f.Number)
			b = binary.BigEndian.AppendUint64(b, uint64(f.Bytes))
		}
	}
	if j := &l.JournalDir; j.Path != "" {
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, j.Token), j.NextToken)
		b = append(b, j.Path...)
	}
	return b
}

// ReadIdentity reads the directory ID and the cluster ID.
func ReadIdentity(files core.FS) (directoryID [16]byte, clusterID string, err error) {
	h, body, err := LoadMetaFile(files, IdentityPath)
	if err == nil && len(body) != 16 {
		err = fmt.Errorf("%w: %s: found a cluster id of %d bytes, but 16 are expected", ErrLayout,
			IdentityPath, len(body))
	}
	return h.DirectoryID, hex.EncodeToString(body), err
}

// ReadLayout reads the layout of a data directory.
func ReadLayout(files core.FS, directoryID [16]byte) (l Layout, err error) {
	h, b, err := LoadMetaFile(files, LayoutPath)
	if err != nil {
		return l, err
	}
	if h.DirectoryID != directoryID {
		return l, fmt.Errorf("%w: %s has directory ID %x, but this data directory has %x",
			ErrFileForeign, LayoutPath,
			h.DirectoryID, directoryID)
	}
	l.Number = h.Layout
	d := core.Decoder{Rest: b}
	shards := d.U32()
	d.Require(shards >= 1 && shards <= core.ShardsMax)
	for range shards {
		n := d.U32()
		if !d.Require(n > 0 && uint64(len(d.Rest)) >= uint64(n)*12) {
			break
		}
		var list []JournalFile
		for range n {
			list = append(list, JournalFile{d.U32(), int64(d.U64())})
		}
		l.Journals = append(l.Journals, list)
	}
	if len(d.Rest) > 16 && d.Rest[16] == '/' {
		l.JournalDir = JournalDir{Token: d.U64(), NextToken: d.U64()}
		l.JournalDir.Path = string(d.Rest)
	} else if !d.Finished() {
		return l, fmt.Errorf("%w: %s: its lists of journal files are inconsistent", ErrLayout, LayoutPath)
	}
	return l, nil
}

// MakeMetaFile wraps a body in the header and checksum of a meta/ file.
func MakeMetaFile(directoryID [16]byte, layout uint32, body []byte) []byte {
	h := FileHeader{Kind: FileMeta, DirectoryID: directoryID, Layout: layout}
	b := make([]byte, FileHeaderBytes, FileHeaderBytes+len(body)+4)
	h.Put(b)
	b = append(b, body...)
	return binary.BigEndian.AppendUint32(b, proto.CRC(body))
}

// parseMetaFile decodes and verifies a meta/ file.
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

// LoadMetaFile returns the header and body of a meta/ file.
func LoadMetaFile(files core.FS, name string) (FileHeader, []byte, error) {
	b, _, err := ReadMetaFile(files, name)
	if err != nil {
		return FileHeader{}, nil, err
	}
	return parseMetaFile(b)
}

// ReadMetaFile reads a meta/ file. If the file is corrupt, it reads the copy and describes the
// corruption in bad. It does not fall back to the copy for a missing file, which someone must have
// removed.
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
