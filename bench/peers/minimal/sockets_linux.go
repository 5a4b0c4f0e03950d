package minimal

import (
	"cmp"
	"strconv"
	"syscall"
)

// A conn is a blocking socket. It bypasses package net, whose poller would wake other threads.
type conn struct {
	fd       int
	role     byte // 0 until the first byte arrives
	in, out  []byte
	received uint64 // messages from a leader
	acked    uint64 // messages acknowledged to a leader, or by a follower
}

// sockets are a node's connections. They stay open until the process exits, so no descriptor is reused.
type sockets struct {
	poll  int
	conns map[int32]*conn
	dirty []*conn // that have output
}

// open creates a socket, and binds or connects it to a loopback port.
func (s *sockets) open(port string, role byte, attach func(int, syscall.Sockaddr) error) (*conn, error) {
	number, err := strconv.Atoi(port)
	if err != nil {
		return nil, err
	}
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		return nil, err
	}
	if err := attach(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: number}); err != nil {
		return nil, cmp.Or(err, syscall.Close(fd))
	}
	return s.watch(fd, role)
}

func listen(fd int, address syscall.Sockaddr) error {
	if err := cmp.Or(syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1), syscall.Bind(fd, address)); err != nil {
		return err
	}
	return syscall.Listen(fd, syscall.SOMAXCONN)
}

func (s *sockets) watch(fd int, role byte) (*conn, error) {
	c := &conn{fd: fd, role: role}
	s.conns[int32(fd)] = c
	return c, cmp.Or(syscall.SetsockoptInt(fd, syscall.IPPROTO_TCP, syscall.TCP_NODELAY, 1),
		syscall.EpollCtl(s.poll, syscall.EPOLL_CTL_ADD, fd, &syscall.EpollEvent{Events: syscall.EPOLLIN, Fd: int32(fd)}))
}

func (s *sockets) queue(c *conn, data ...byte) {
	if len(c.out) == 0 {
		s.dirty = append(s.dirty, c)
	}
	c.out = append(c.out, data...)
}

// flush writes the queued output, and drops it if its peer has disconnected.
func (s *sockets) flush() {
	for _, c := range s.dirty {
		for rest := c.out; len(rest) > 0; {
			written, err := syscall.Write(c.fd, rest)
			if err != nil {
				break
			}
			rest = rest[written:]
		}
		c.out = c.out[:0]
	}
	s.dirty = s.dirty[:0]
}
