package host

import "golang.org/x/sys/unix"

// blockUnit returns the unit of Statfs's block counts. Bsize is the preferred I/O size, and may be
// larger.
func blockUnit(stat *unix.Statfs_t) uint64 { return uint64(stat.Frsize) }
