//go:build unix && !linux

package host

import "golang.org/x/sys/unix"

// blockUnit returns the unit of Statfs's block counts.
func blockUnit(stat *unix.Statfs_t) uint64 { return uint64(stat.Bsize) }
