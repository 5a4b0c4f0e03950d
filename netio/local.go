package netio

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
)

const (
	// SocketName is the Unix socket in the data directory. Its clients have full access without
	// authenticating, since they could read and write the directory anyway.
	SocketName = "admin.sock"

	// localPrefix starts the principal name of a client of the Unix socket. The client's Unix user
	// ID follows it.
	localPrefix = "local:"

	// socketPathBytesMax is the longest Unix socket path that works on every system.
	socketPathBytesMax = 103
	// localConnectionsMax limits the connections to the Unix socket. It is separate from the other
	// limits, so that the broker's owner can still connect during a flood of network connections.
	localConnectionsMax = 64
)

// ServeLocal serves the first listener's protocol on SocketName in a directory that the caller has
// locked. Call it after Start.
func (s *Server) ServeLocal(dataDir string) error {
	path := filepath.Join(dataDir, SocketName)
	if info, err := os.Lstat(path); err == nil && info.Mode().Type() == fs.ModeSocket {
		_ = os.Remove(path) // left by a broker that was killed
	}
	address := path
	if len(path) > socketPathBytesMax {
		dir, release, err := shortPath(dataDir)
		if err != nil {
			return err
		}
		defer release()
		address = filepath.Join(dir, SocketName)
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: address})
	if err != nil {
		return err
	}
	l.SetUnlinkOnClose(false)
	s.accept.running.Go(func() {
		<-s.accept.stopping
		l.Close()
		_ = os.Remove(path)
	})
	s.accept.running.Go(func() { s.acceptLocal(l) })
	return os.Chmod(path, 0o600)
}

// shortPath returns a short path to a directory, which is valid until release is called. It uses procfs if
// there is one, because /tmp may be read-only.
func shortPath(dir string) (path string, release func(), err error) {
	if _, err := os.Stat("/proc/self/fd"); err == nil {
		f, err := os.Open(dir)
		if err != nil {
			return "", nil, err
		}
		return fmt.Sprint("/proc/self/fd/", f.Fd()), func() { f.Close() }, nil
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return "", nil, err
	}
	link := "/tmp/pulsemq-" + rand.Text()
	return link, func() { _ = os.Remove(link) }, os.Symlink(dir, link)
}

func (s *Server) acceptLocal(l *net.UnixListener) {
	limits := newConnectionLimits(localConnectionsMax, localConnectionsMax)
	for {
		conn, err := l.AcceptUnix()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			time.Sleep(acceptBackoffMax)
			continue
		}
		// Check the client's user ID instead of relying on the socket file's permissions. They are
		// set only after the socket exists, and not every file system honors them.
		uid, ok := peerUID(conn)
		if !ok || uid != 0 && int(uid) != os.Geteuid() || limits.acquire(limitKey{}) != nil {
			conn.Close()
			continue
		}
		c := s.newSocket(0, SocketName, limits, limitKey{})
		c.advertised = s.listeners[0].advertised(s.Addresses()[0].(*net.TCPAddr))
		c.transport.identity = &access.Identity{Name: fmt.Sprint(localPrefix, uid), Via: viaSocket}
		s.enroll(conn, c)
	}
}

// peerUID returns the user ID of the process at the other end.
func peerUID(conn *net.UnixConn) (uid uint32, ok bool) {
	if raw, err := conn.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { uid, ok = socketUID(int(fd)) })
	}
	return uid, ok
}
