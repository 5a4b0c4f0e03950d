package conn

import "net"

// Start writes a request itself only if all requests in flight, including that one, are within these
// limits. They fit in any socket buffer.
const (
	InlineBytesMax    = bulkCopyMax
	InlineRequestsMax = 4
)

// mayWriteInline reports whether r can be written without blocking and without overtaking another
// frame. A request that the broker has responded to has left the socket's buffer. The
// caller must hold the lock.
func (c *Conn) mayWriteInline(r *Request) bool {
	idle := !c.writing && len(c.inline) == 0 && len(c.control) == 0 && len(c.waiting) == 0
	fits := c.window.requests < InlineRequestsMax && c.window.bytes+uint64(r.payloadBytes) <= InlineBytesMax
	return r.Alone && fits && idle && isSocket(c.net)
}

// isSocket reports whether writes go to a socket's buffer. With a custom dialer, any write may block.
func isSocket(nc net.Conn) bool {
	switch nc := nc.(type) {
	case *net.TCPConn, *net.UnixConn:
		return true
	case tlsConn:
		return isSocket(nc.NetConn())
	}
	return false
}

// writeInline writes an admitted request, which saves waking the writer. The caller must hold the
// lock, and writeInline releases it during the write.
func (c *Conn) writeInline(r *Request) {
	c.register(r)
	c.inline, _ = r.appendHead(c.inline) // a payload this small is copied
	c.mu.Unlock()
	if _, err := c.net.Write(c.inline); err != nil {
		c.fail(c.disconnected(err))
	}
	c.mu.Lock()
	c.inline = c.inline[:0]
	if len(c.control) > 0 || len(c.waiting) > 0 {
		c.wakeWriter()
	}
}
