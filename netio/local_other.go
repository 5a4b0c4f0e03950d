//go:build !linux

package netio

import "golang.org/x/sys/unix"

func socketUID(fd int) (uint32, bool) {
	peer, err := unix.GetsockoptXucred(fd, unix.SOL_LOCAL, unix.LOCAL_PEERCRED)
	if err != nil {
		return 0, false
	}
	return peer.Uid, true
}
