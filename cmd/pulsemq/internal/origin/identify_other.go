//go:build !linux

package origin

import "syscall"

// identify uses only the inode number, because a copy on macOS can keep its creation time.
func identify(path string) (identity, error) {
	var stat syscall.Stat_t
	err := syscall.Stat(path, &stat)
	return identity{Inode: stat.Ino}, err
}
