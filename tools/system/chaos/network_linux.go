package main

import (
	"context"
	"net"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// dialInside connects in a network namespace. A socket stays in the one that it was made in, and
// for an address without a name the dialer makes it on the calling thread.
func dialInside(ctx context.Context, space, kind, address string) (c net.Conn, err error) {
	f, err := os.Open("/var/run/netns/" + space)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // and not unlocked: the thread ends with the goroutine
		if err = unix.Setns(int(f.Fd()), unix.CLONE_NEWNET); err == nil {
			c, err = new(net.Dialer).DialContext(ctx, kind, address)
		}
	}()
	<-done
	return c, err
}
