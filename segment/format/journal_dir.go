package format

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"

	"github.com/pulsemq/pulsemq/core"
)

// With storage.journal-dir, the journal is stored outside the data directory. Neither directory is
// usable without the other, so they share a random token that changes at startup, at shutdown
// and periodically. An old copy of either one has the wrong token.

// JournalIDPath is the file that identifies a journal directory. It has the format of a file in
// meta/, and a copy like those.
const JournalIDPath = "journal-id"

// Errors for a directory that doesn't hold the journal that a data directory needs.
var (
	ErrJournalAbsent  = errors.New("it holds no journal")
	ErrJournalForeign = errors.New("it holds the journal of another data directory")
	ErrJournalStale   = errors.New("its journal is older or newer than the data directory")
)

// JournalDir is a data directory's record of its journal directory. In meta/layout, it is encoded
// as the two tokens (u64 each) and the path.
type JournalDir struct {
	// Path is absolute. It is empty if the journal is in the data directory.
	Path string
	// Token is 0 until the journal is first used. NextToken is not 0 only while the token is being
	// replaced, and both are valid then.
	Token, NextToken uint64
}

// JournalID is the content of JournalIDPath. Its body is the token (u64), Stopped (u8) and DataDir.
type JournalID struct {
	DirectoryID [16]byte
	Token       uint64
	// Stopped is true if the token was written at a clean shutdown.
	Stopped bool
	// DataDir is the absolute path of the data directory that last used the journal.
	DataDir string
}

// File returns the contents of JournalIDPath.
func (id *JournalID) File() []byte {
	b := append(binary.BigEndian.AppendUint64(nil, id.Token), 0)
	if id.Stopped {
		b[8] = 1
	}
	return MakeMetaFile(id.DirectoryID, 0, append(b, id.DataDir...))
}

// ReadJournalID reads the identity of a journal directory, and checks that it belongs to the data
// directory with the given ID.
func ReadJournalID(files core.FS, directoryID [16]byte) (JournalID, error) {
	h, b, err := LoadMetaFile(files, JournalIDPath)
	switch {
	case errors.Is(err, fs.ErrNotExist) && !errors.Is(err, ErrLayout):
		return JournalID{}, ErrJournalAbsent
	case err != nil:
		return JournalID{}, err
	case len(b) < 9:
		return JournalID{}, fmt.Errorf("%s is truncated", JournalIDPath)
	}
	id := JournalID{DirectoryID: h.DirectoryID, Token: binary.BigEndian.Uint64(b), Stopped: b[8] != 0,
		DataDir: string(b[9:])}
	if id.DirectoryID != directoryID {
		return id, fmt.Errorf("%w (last used at %q)", ErrJournalForeign, id.DataDir)
	}
	return id, nil
}

// Check verifies that files holds the journal that j describes, and returns its identity.
func (j *JournalDir) Check(files core.FS, directoryID [16]byte) (JournalID, error) {
	id, err := ReadJournalID(files, directoryID)
	if err == nil && id.Token != j.Token && (id.Token == 0 || id.Token != j.NextToken) {
		err = ErrJournalStale
	}
	return id, err
}
