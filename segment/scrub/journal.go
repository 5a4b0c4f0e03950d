package scrub

import (
	"errors"
	"fmt"
	"io"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// JournalBufferBytes is the size of the buffer for JournalFile.Check. It fits the largest group.
const JournalBufferBytes = core.JournalGroupBytesMax

// ErrJournalCorrupt reports a journal file whose bytes are not those that were written.
var ErrJournalCorrupt = errors.New("the journal file is corrupt")

var errWrongSalt = errors.New("it is from an earlier use of the file")

// JournalFile checks the part of a journal file that a startup has to read: its header, its groups and some free
// space after them. The journal may write beyond End meanwhile.
type JournalFile struct {
	Path string
	Salt uint64
	// Size is the size of the file, and End is the position after its last complete group.
	Size, End int64
	// Lookahead is how much must be readable after End.
	Lookahead int64
	// Next is where the next check begins.
	Next int64
}

// limit returns the end of the part to read.
func (j *JournalFile) limit() int64 { return min(j.End+j.Lookahead, j.Size) }

// Finished reports whether everything has been checked.
func (j *JournalFile) Finished() bool { return j.Next >= j.limit() }

// Check reads as much as fits in the buffer, and advances Next. It blocks. It returns a format.ErrUnreadable if
// the read has failed, an ErrJournalCorrupt for wrong bytes, and another error if the file can't be opened.
func (j *JournalFile) Check(files core.FS, buffer []byte) (bytesRead int64, _ error) {
	f, err := files.OpenRead(j.Path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	start := j.Next
	b := buffer[:min(int64(len(buffer)), j.limit()-start)]
	if u, ok := f.(format.Uncacher); ok {
		u.Uncache(start, int64(len(b)))
		defer u.Uncache(start, int64(len(b))) // a direct write would have to drop cached pages first
	}
	if _, err := io.ReadFull(io.NewSectionReader(f, start, int64(len(b))), b); err != nil {
		return 0, fmt.Errorf("%w: %w", format.ErrUnreadable, err)
	}
	for j.Next < start+int64(len(b)) {
		size, err := j.checkNext(b[j.Next-start:])
		if errors.Is(err, errIncomplete) && j.Next > start {
			break
		} else if err != nil {
			return int64(len(b)), fmt.Errorf("%w at byte %d: %w", ErrJournalCorrupt, j.Next, err)
		}
		j.Next += size
	}
	return int64(len(b)), nil
}

var errIncomplete = errors.New("a journal write is longer than expected")

// checkNext checks the header or the group at Next, which is where b begins, and returns its size with padding.
func (j *JournalFile) checkNext(b []byte) (size int64, _ error) {
	if j.Next >= j.End {
		return int64(len(b)), nil // it only has to be readable
	}
	if j.Next == 0 {
		h, err := format.ParseFileHeader(b)
		if err == nil && h.Salt != j.Salt {
			err = errWrongSalt
		}
		return format.FileHeaderBytes, err
	}
	h, _, err := format.ParseGroup(b)
	size = format.AlignUp(format.GroupHeaderBytes + int64(h.Bytes))
	switch {
	case size > int64(len(b)):
		err = errIncomplete
	case err == nil && h.Salt != j.Salt:
		err = errWrongSalt
	}
	return size, err
}
