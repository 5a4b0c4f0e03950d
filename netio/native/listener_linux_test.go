package native

import (
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/proto"
)

// A broker that runs out of file descriptors keeps serving, and accepts again once some are free.
// gnet's own acceptor would end the process. A client also waits if only one is free, because a new
// connection briefly needs two.
func TestServerOutOfDescriptors(t *testing.T) {
	for left := range uint64(2) {
		t.Run(fmt.Sprintf("%d left", left), func(t *testing.T) {
			for range 20 { // others of the process may give some back meanwhile
				if outOfDescriptors(t, left) {
					return
				}
			}
			t.Fatal("there were always descriptors")
		})
	}
}

// outOfDescriptors returns false if the connection got its descriptors anyway.
func outOfDescriptors(t *testing.T, left uint64) (waited bool) {
	c := newCluster(t, testConfig(t), 1, 1)
	served := c.connect(t)
	// Create the client's socket before the descriptors run out.
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	file := os.NewFile(uintptr(fd), "late")
	defer file.Close()

	var was unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &was); err != nil {
		t.Fatal(err)
	}
	lowest, err := os.Open(os.DevNull) // the next descriptor is this one or above
	if err != nil {
		t.Fatal(err)
	}
	limit := unix.Rlimit{Cur: uint64(lowest.Fd()) + left, Max: was.Max}
	lowest.Close()
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	restored := false
	restore := func() {
		if !restored {
			restored = true
			if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &was); err != nil {
				t.Fatal(err)
			}
		}
	}
	defer restore()
	at := c.server.Addresses()[0].(*net.TCPAddr)
	if err := unix.Connect(fd, &unix.SockaddrInet4{Port: at.Port,
		Addr: [4]byte(at.IP.To4())}); err != nil {
		t.Fatal(err)
	}
	if _, err := file.Write(proto.AppendFrame(nil, 1,
		&proto.HelloRequest{Magic: proto.Magic})); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(10 * time.Second); c.server.AcceptFailures() == 0; {
		if c.server.Stats()[0].Connections > 1 {
			return false
		}
		if time.Now().After(deadline) {
			t.Fatal("accepting has not failed, and nobody is served")
		}
	}
	decode(t, []frame{served.ask(&proto.PingRequest{})}, &proto.PingResponse{})
	restore()
	head := make([]byte, proto.FrameHeaderBytes)
	if n, err := file.Read(head); err != nil || n == 0 {
		t.Fatalf("the connection that had to wait was not served: %v", err)
	}
	if h, _, err := proto.DecodeFrameHeader(head, 1<<20); err != nil ||
		h.Command != proto.CommandHello {
		t.Fatalf("answered with %+v, %v", h, err)
	}
	return true
}
