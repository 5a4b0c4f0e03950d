package conn

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
)

// socketPathBytesMax is the longest Unix socket path that works on every system.
const socketPathBytesMax = 103

// IsSocket reports whether an address is the admin socket.
func (o *Options) IsSocket(address string) bool { return o.Socket != "" && address == o.Socket }

// connect makes the connection that HELLO is sent on.
func (o *Options) connect(ctx context.Context, address string) (net.Conn, error) {
	if o.IsSocket(address) {
		return o.connectSocket(ctx, strings.TrimPrefix(o.Socket, SchemeUnix))
	}
	if o.TLS == nil {
		return o.Dial(ctx, "tcp", address)
	}
	config, err := o.TLS()
	if err != nil {
		if o.Socket != "" { // Connect did not check the files, so don't retry forever
			err = Reword(err.Error(), err, proto.CodeHandshakeRequired)
		}
		return nil, err
	}
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(address)
	}
	nc, err := o.Dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	secured := tls.Client(nc, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		nc.Close()
		if _, plain := errors.AsType[tls.RecordHeaderError](err); plain {
			err = fmt.Errorf("this port does not use TLS; connect with mq://, or set tls.cert-file on the broker: %w",
				err)
		}
		return nil, err
	}
	return tlsConn{secured}, nil
}

// tlsConn closes without sending close_notify, which could block for seconds if the broker is not
// reading. Frames are length-prefixed, so truncation is detected anyway.
type tlsConn struct{ *tls.Conn }

func (c tlsConn) Close() error { return c.NetConn().Close() }

func (o *Options) connectSocket(ctx context.Context, path string) (net.Conn, error) {
	if len(path) <= socketPathBytesMax {
		return o.Dial(ctx, "unix", path)
	}
	dir, release, err := shortPath(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	defer release()
	nc, err := o.Dial(ctx, "unix", filepath.Join(dir, filepath.Base(path)))
	if op, ok := errors.AsType[*net.OpError](err); ok {
		op.Addr = &net.UnixAddr{Net: "unix", Name: path} // the short path means nothing to the user
	}
	return nc, err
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

// IsRejected reports whether a connection attempt failed because of its scheme, certificates or
// credentials, in which case a retry would fail too.
func IsRejected(err error) bool {
	_, plain := errors.AsType[tls.RecordHeaderError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	op, _ := errors.AsType[*net.OpError](err)
	alert := op != nil && op.Op == "remote error" // how crypto/tls reports one
	return plain || untrusted || alert || errors.Is(err, proto.CodeUnauthenticated) ||
		errors.Is(err, proto.CodeHandshakeRequired) || errors.Is(err, ErrPlaintextToken)
}
