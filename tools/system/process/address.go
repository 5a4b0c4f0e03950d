package process

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"syscall"
)

// FreeAddress is a port of the loopback for a server that has to be known before it starts, and
// again after a restart. It lies below those that systems give to outgoing connections, and the UDP
// port of the same number is held as a claim against other callers until this process ends.
func FreeAddress() (address string, err error) {
	for range 100 {
		port := 12000 + rand.IntN(20000)
		address = fmt.Sprint("127.0.0.1:", port)
		var claim net.PacketConn
		if claim, err = net.ListenPacket("udp", address); err != nil {
			continue
		}
		claims.Store(address, claim)
		if err = tryTCPPort(port); err == nil {
			return address, nil
		}
	}
	return "", fmt.Errorf("find a free port: %w", err)
}

// claims keeps the sockets of FreeAddress from the garbage collector.
var claims sync.Map

// tryTCPPort binds a port and frees it again. It doesn't listen, because a child process
// that was forked meanwhile would keep the port in use until its exec.
func tryTCPPort(port int) error {
	syscall.ForkLock.RLock() // the socket would survive an exec
	defer syscall.ForkLock.RUnlock()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		return err
	}
	defer syscall.Close(fd)
	if err := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		return err
	}
	return syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: port})
}
