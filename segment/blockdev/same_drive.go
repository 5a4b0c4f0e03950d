// Package blockdev finds out whether two file systems are stored on the same drive.
package blockdev

import (
	"fmt"
	"io/fs"
	"path"
	"slices"

	"golang.org/x/sys/unix"
)

// Of returns the major:minor number of the device that holds a directory, or "" if it can't be read.
func Of(dir string) string {
	var stat unix.Stat_t
	if unix.Stat(dir, &stat) != nil {
		return ""
	}
	return fmt.Sprintf("%d:%d", unix.Major(uint64(stat.Dev)), unix.Minor(uint64(stat.Dev)))
}

// ShareDrive reports whether two devices are known to have a drive in common. It reads the directory sys in
// root to follow partitions, logical volumes and RAID arrays to their drives.
func ShareDrive(root fs.FS, a, b string) bool {
	const devices = "sys/dev/block"
	if a == "" || b == "" {
		return false
	}
	ofA := drives(root, devices, a)
	return a == b || slices.ContainsFunc(drives(root, devices, b), func(d string) bool { return slices.Contains(ofA, d) })
}

// drives returns the sysfs directories of the drives below a device, given a link to it in dir.
func drives(root fs.FS, dir, link string) (found []string) {
	target, err := fs.ReadLink(root, path.Join(dir, link))
	if err != nil {
		return nil
	}
	device := path.Join(dir, target)
	if _, err := fs.Stat(root, device+"/partition"); err == nil {
		device = path.Dir(device)
	}
	members, _ := fs.ReadDir(root, device+"/slaves")
	if len(members) == 0 {
		return []string{device}
	}
	for _, member := range members {
		found = append(found, drives(root, device+"/slaves", member.Name())...)
	}
	return found
}
