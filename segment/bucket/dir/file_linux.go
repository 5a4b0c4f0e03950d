package dir

import (
	"os"

	"golang.org/x/sys/unix"
)

// setDirect turns direct I/O on or off, and reports whether the file system allows that.
func setDirect(file *os.File, on bool) bool {
	flags := 0
	if on {
		flags = unix.O_DIRECT
	}
	_, err := unix.FcntlInt(file.Fd(), unix.F_SETFL, flags)
	return err == nil
}

// sameDevice reports whether a file and a path are on the same file system.
func sameDevice(file *os.File, path string) bool {
	var a, b unix.Stat_t
	return unix.Fstat(int(file.Fd()), &a) == nil && unix.Stat(path, &b) == nil && a.Dev == b.Dev
}
