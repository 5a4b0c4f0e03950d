package netio

import (
	"context"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Client is what a session has learned of the program at the other end, for operators.
type Client struct {
	Name, Version string     // as it calls itself
	Failures      uint32     // errors that it was sent
	LastFailure   proto.Code // the newest of them
	Writes        []string   // the first topics that it has produced to
	// Commands has, by the number of each native command, the version that it sent last; 0: none.
	Commands [128]uint8
}

// clientTopicsMax bounds Client.Writes.
const clientTopicsMax = 8

// Produced notes a topic. It allocates only when that is new.
func (c *Client) Produced(topic string) {
	if len(c.Writes) < clientTopicsMax && !slices.Contains(c.Writes, topic) {
		c.Writes = append(c.Writes, topic)
	}
}

// Failed notes an error that the client is sent.
func (c *Client) Failed(code proto.Code) {
	c.Failures++
	c.LastFailure = code
}

// ConnID names a connection among all that a server has had.
type ConnID struct {
	Reactor int
	mail.ConnRef
}

// ConnInfo is a copy of what is known of an open connection.
type ConnInfo struct {
	Client
	ID                       ConnID
	Remote, Principal        string
	Age, Idle                time.Duration
	Blocked                  time.Duration // for how long it has not taken output that waits
	BytesReceived, BytesSent int64
	BytesWaiting             int
}

func (c *Conn) info() ConnInfo {
	r := c.reactor
	info := ConnInfo{Client: c.Client, ID: ConnID{int(r.index), c.ref}, Remote: c.Remote(),
		Principal: c.Principal.Name, Age: time.Duration(r.now - c.opened),
		Idle: time.Duration(c.Silence()), BytesReceived: c.received, BytesSent: c.out.written,
		BytesWaiting: c.socket.Buffered() + c.out.recordBytes}
	if c.blocked {
		info.Blocked = time.Duration(r.awake - c.out.stuckSince)
	}
	return info
}

// infosPerTurn bounds the connections that a reactor copies while its clients wait.
const infosPerTurn = 1024

// Connections lists the open connections. It must not be called by a reactor.
func (s *Server) Connections(ctx context.Context) ([]ConnInfo, error) {
	var all []ConnInfo
	for _, l := range s.loops {
		r := l.reactor
		for next, more := 0, true; more; next += infosPerTurn {
			all = slices.Grow(all, infosPerTurn)
			err := r.call(ctx, func() {
				more = next+infosPerTurn < len(r.slots)
				for _, place := range r.slots[next:min(next+infosPerTurn, len(r.slots))] {
					if place.conn != nil && place.conn.Open() {
						all = append(all, place.conn.info())
					}
				}
			})
			if err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}

// CloseConnection ends a connection and says whose it was; nil when it was not open. It must not be
// called by a reactor.
func (s *Server) CloseConnection(ctx context.Context, id ConnID) (*ConnInfo, error) {
	if id.Reactor < 0 || id.Reactor >= len(s.loops) {
		return nil, nil
	}
	var closed *ConnInfo
	r := s.loops[id.Reactor].reactor
	err := r.call(ctx, func() {
		if c := r.conn(id.ConnRef); c != nil && c.Open() {
			closed = new(c.info())
			c.socket.Close()
		}
	})
	if err != nil {
		return nil, err
	}
	return closed, nil
}

// call runs a function on the reactor's thread and waits for it. After an error it may still run.
func (r *Reactor) call(ctx context.Context, f func()) error {
	done := make(chan struct{})
	if r.Post(func() { f(); close(done) }) {
		select {
		case <-done:
			return nil
		case <-ctx.Done():
		}
	}
	return proto.CodeOverloaded.Errorf("reactor %d is too busy for admin requests; try again",
		r.index)
}
