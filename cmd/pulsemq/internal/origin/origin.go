// Package origin recognizes a data directory that has been copied.
//
// A copy has the same bytes as its original, so the evidence must come from outside the files. The file
// ORIGIN records the time at which the file system created it, and the ID of the disk that it is on.
// Copying the files changes the first, and restoring a volume from a snapshot changes the second. If the
// disk has no ID, the directory is the original only on the same volume. A cloned
// virtual machine can keep its disk's ID, so a disk on other hardware also counts as a copy. Nothing that
// an ordinary reboot changes is evidence of a copy.
package origin

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// FileName is the name of the file in the data directory.
const FileName = "ORIGIN"

// nodeFileName is a second such file, which a cluster node keeps for its elections. A copy may vote long before
// it may use the bucket, so one file can't serve both purposes.
const nodeFileName = "NODE_ORIGIN"

// identity is the content of the file. A field is zero if the system doesn't report it.
type identity struct {
	Created int64  `json:"created,omitempty"` // in Unix nanoseconds
	Inode   uint64 `json:"inode,omitempty"`
	// Disks has the IDs of the disks under the file system, or the address of a network file system.
	Disks []string `json:"disks,omitempty"`
	// Volume identifies the file system within a machine.
	Volume string `json:"volume,omitempty"`
	Boot   string `json:"boot,omitempty"`
	// Hardware has the machine's IDs that survive a reboot.
	Hardware []string `json:"hardware,omitempty"`
	// Rebooted is set if the record has been renewed after a reboot.
	Rebooted bool `json:"rebooted,omitempty"`

	// portable is set if the disk is made to move between machines, and a copy always gets a new ID.
	portable bool
	// renumbers is set if the file system may have other inode numbers each time that it is mounted.
	renumbers bool
}

// differs reports whether a may be a copy of b. Some file systems renumber their inodes, so those count
// only without creation times.
func (a identity) differs(b identity) bool {
	switch {
	case !a.sameDisk(b):
		return true
	case a.Created != 0 && b.Created != 0:
		return a.Created != b.Created
	}
	return a.Inode != b.Inode && (a.Boot == b.Boot || !a.renumbers)
}

// differsBeyondRemount is like differs, but ignores inode numbers that a remount may have changed.
func (a identity) differsBeyondRemount(b identity) bool {
	if a.renumbers {
		a.Inode = b.Inode
	}
	return a.differs(b)
}

// sameDisk needs only one ID in common, because disks and network cards can be added and replaced.
func (a identity) sameDisk(b identity) bool {
	rebooted := a.Boot != b.Boot
	sameMachine := !rebooted || overlap(a.Hardware, b.Hardware)
	otherHardware := !sameMachine && len(a.Hardware) > 0 && len(b.Hardware) > 0
	sameVolume := a.Volume == b.Volume || rebooted && deviceKind(a.Volume) == deviceKind(b.Volume)
	switch {
	case len(a.Disks) == 0 && len(b.Disks) == 0:
		return sameVolume && !otherHardware
	case len(a.Disks) == 0 || len(b.Disks) == 0: // a reboot doesn't add or remove an ID
		return sameVolume && sameMachine
	}
	return overlap(a.Disks, b.Disks) && (a.portable || !otherHardware)
}

// numberedDevice matches the devices that the kernel names in the order in which it finds them.
var numberedDevice = regexp.MustCompile(`^(/dev/(?:sd|vd|xvd|nvme|mmcblk|loop|nbd|rbd|md|dm-|bcache|zd))[a-z0-9]+$`)

// deviceKind returns the part of a volume's name that survives a reboot.
func deviceKind(volume string) string { return numberedDevice.ReplaceAllString(volume, "$1") }

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(id string) bool { return slices.Contains(b, id) })
}

// State is what the file says about a directory.
type State uint8

const (
	// Unrecorded means that the directory is new, or comes from a release without the file.
	Unrecorded State = iota
	// Original means that the directory is where Record left it. It may have been renamed.
	Original
	// Rebooted means the same, but the machine has booted since. An image that keeps all IDs looks like this too.
	Rebooted
	// Copy means that the directory has been copied, or that the file is corrupt or belongs to another user.
	Copy
)

// Check compares a directory with its record. It returns an error if the record can't be read.
func Check(dir string) (State, error) { return check(filepath.Join(dir, FileName), identity.differs) }

// CheckNode compares a directory with the record of RecordNode.
func CheckNode(dir string) (State, error) {
	return check(filepath.Join(dir, nodeFileName), identity.differsBeyondRemount)
}

func check(path string, differs func(actual, recorded identity) bool) (State, error) {
	b, readErr := os.ReadFile(path)
	if errors.Is(readErr, fs.ErrNotExist) {
		return Unrecorded, nil
	}
	actual, err := identify(path)
	if err == nil && errors.Is(readErr, fs.ErrPermission) {
		return Copy, nil // another user has written it, and a restart wouldn't help
	}
	if err := cmp.Or(readErr, err); err != nil {
		return Copy, fmt.Errorf("cannot tell whether the data directory is a copy; restart the broker, and if that does not help, replace %s with an empty file, which marks a copy: %w",
			path, err)
	}
	var recorded identity
	switch {
	case json.Unmarshal(b, &recorded) != nil || differs(actual, recorded):
		return Copy, nil
	case actual.Boot != recorded.Boot || recorded.Rebooted:
		return Rebooted, nil
	}
	return Original, nil
}

// Record makes a directory the original.
func Record(dir string) error { return record(dir, FileName, false) }

// RecordNode makes a directory the original for CheckNode.
func RecordNode(dir string) error { return record(dir, nodeFileName, false) }

// RecordReboot renews the record of a Rebooted directory, so that its volume's name counts again until the
// next reboot. The directory stays Rebooted.
func RecordReboot(dir string) error { return record(dir, FileName, true) }

func record(dir, name string, rebooted bool) error {
	temporary := filepath.Join(dir, name+".tmp")
	file, err := os.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	id, err := identify(temporary)
	id.Rebooted = rebooted
	if err := errors.Join(err, json.NewEncoder(file).Encode(id), file.Sync(), file.Close()); err != nil {
		return err
	}
	if err := os.Rename(temporary, filepath.Join(dir, name)); err != nil {
		return err
	}
	return core.SyncPath(dir)
}
