package netio

import "golang.org/x/sys/unix"

func socketUID(fd int) (uint32, bool) {
	peer, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return 0, false
	}
	return peer.Uid, true
}
