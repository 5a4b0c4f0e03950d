package netio

import "golang.org/x/sys/unix"

// undelivered returns the bytes written to a socket that the peer has not acknowledged, or -1 if that is unknown.
func undelivered(fd int) int {
	bytes, err := unix.IoctlGetInt(fd, unix.SIOCOUTQ)
	if err != nil {
		return -1
	}
	return bytes
}
