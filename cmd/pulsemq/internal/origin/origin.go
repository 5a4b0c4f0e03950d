// Package origin recognizes a data directory that has been copied.
//
// A copy has the same bytes as its original, so the evidence must come from outside the files. The file
// ORIGIN records the time at which the file system created it, and the ID of the disk that it is on.
// Copying the files changes the first, and restoring a volume from a snapshot usually changes the second.
package origin

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// FileName is the name of the file in the data directory.
const FileName = "ORIGIN"

// identity is the content of the file. A field is zero if the system doesn't report it.
type identity struct {
	Created int64  `json:"created,omitempty"` // in Unix nanoseconds
	Inode   uint64 `json:"inode,omitempty"`
	Disk    string `json:"disk,omitempty"`
}

// differs compares what both identities know. Some file systems renumber their inodes, so those count
// only without creation times.
func (a identity) differs(b identity) bool {
	if a.Disk != "" && b.Disk != "" && a.Disk != b.Disk {
		return true
	}
	if a.Created != 0 && b.Created != 0 {
		return a.Created != b.Created
	}
	return a.Inode != b.Inode
}

// State is what the file says about a directory.
type State uint8

const (
	// Unrecorded means that the directory is new, or comes from a release without the file.
	Unrecorded State = iota
	// Original means that the directory is where Record left it. It may have been renamed.
	Original
	// Copy means that the directory has been copied, or that the file is unreadable.
	Copy
)

// Check compares a directory with its record.
func Check(dir string) State {
	path := filepath.Join(dir, FileName)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Unrecorded
	}
	var recorded identity
	if err != nil || json.Unmarshal(b, &recorded) != nil {
		return Copy
	}
	if actual, err := identify(path); err != nil || actual.differs(recorded) {
		return Copy
	}
	return Original
}

// Record makes a directory the original.
func Record(dir string) error {
	temporary := filepath.Join(dir, FileName+".tmp")
	file, err := os.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	id, err := identify(temporary)
	if err := errors.Join(err, json.NewEncoder(file).Encode(id), file.Sync(), file.Close()); err != nil {
		return err
	}
	if err := os.Rename(temporary, filepath.Join(dir, FileName)); err != nil {
		return err
	}
	directory, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(directory.Sync(), directory.Close())
}
