package netio

import "golang.org/x/sys/unix"

// allDelivered reports whether the peer has acknowledged every byte written to a socket.
func allDelivered(fd int) bool {
	unacknowledged, err := unix.IoctlGetInt(fd, unix.SIOCOUTQ)
	return err == nil && unacknowledged == 0
}
