// Package drive finds out how a block device caches writes, and decides when the broker must flush
// that cache itself (ADR 4).
package drive

import (
	"io/fs"
	"path"
	"strconv"
	"strings"
)

// Cache is the kind of a drive's write cache, as Linux reports it.
type Cache uint8

const (
	// Unknown means that the kernel doesn't describe the drive.
	Unknown Cache = iota
	// WriteThrough means that a completed write is durable.
	WriteThrough
	// WriteBack is a volatile cache on a drive without FUA (force unit access). The kernel flushes it
	// after every synchronous write.
	WriteBack
	// WriteBackFUA is a volatile cache on a drive that claims to support FUA. The kernel sets that flag
	// on synchronous writes, and skips the flush.
	WriteBackFUA
	// WriteBackUnreported is a volatile cache on a kernel that doesn't say whether it uses FUA.
	WriteBackUnreported
)

// NeedsFlush reports whether the broker must flush the cache wherever the kernel may rely on FUA. Some
// drives accept that flag and ignore it, so only the operator can choose to trust it.
func (c Cache) NeedsFlush(trustFUA bool) bool {
	return !trustFUA && c != WriteThrough && c != WriteBack
}

// Inspect returns the cache of the block device with the given major:minor number. It reads the
// directory sys in root.
func Inspect(root fs.FS, device string) Cache {
	dir := driveDir(root, device)
	switch cache, fua := read(root, dir+"/queue/write_cache"), read(root, dir+"/queue/fua"); {
	case cache == "write through", cache == "write back" && stripesWriteThrough(root, dir):
		return WriteThrough
	case cache != "write back":
		return Unknown
	case fua == "1":
		return WriteBackFUA
	case fua == "0":
		return WriteBack
	}
	return WriteBackUnreported
}

// stripesWriteThrough reports whether a device is an md RAID 0 array of write-through drives. Linux reports a write-back
// cache for every array, although RAID 0 only passes each write on.
//
// Other levels keep the kernel's answer. They may have a journal, a cache or delayed writes of their own, and a drive
// with a volatile cache can replace a member while the broker runs.
func stripesWriteThrough(root fs.FS, dir string) bool {
	if read(root, dir+"/md/level") != "raid0" {
		return false
	}
	members, err := fs.ReadDir(root, dir+"/slaves")
	if err != nil || len(members) == 0 || read(root, dir+"/md/raid_disks") != strconv.Itoa(len(members)) {
		return false
	}
	for _, member := range members {
		if Inspect(root, read(root, path.Join(dir, "slaves", member.Name(), "dev"))) != WriteThrough {
			return false
		}
	}
	return true
}

// driveDir returns the sysfs directory of a block device, or of its drive if it is a partition.
func driveDir(root fs.FS, device string) string {
	const devices = "sys/dev/block"
	dir := path.Join(devices, device)
	if target, err := fs.ReadLink(root, dir); err == nil && read(root, dir+"/partition") != "" {
		dir = path.Dir(path.Join(devices, target))
	}
	return dir
}

// read returns a file's text, or "" if the file can't be read.
func read(root fs.FS, name string) string {
	text, _ := fs.ReadFile(root, name)
	return strings.TrimSpace(string(text))
}
