package netio

import (
	"context"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Client describes the client program for operators.
type Client struct {
	Name, Version string     // as reported by the client
	Failures      uint32     // number of errors sent to the client
	LastFailure   proto.Code // the most recent error
	Writes        []string   // the first topics that it has produced to
	// Commands holds the last version used of each native command, by number, or 0 if unused.
	Commands [128]uint8
}

// clientTopicsMax bounds Client.Writes and Conn.failedReads.
const clientTopicsMax = 8

// Produced records a topic in Writes. It allocates only for a new topic.
func (c *Client) Produced(topic string) {
	if len(c.Writes) < clientTopicsMax && !slices.Contains(c.Writes, topic) {
		c.Writes = append(c.Writes, topic)
	}
}

// Failed records an error sent to the client. It ignores those that healthy programs get when they
// follow a new leader, or make sure that a topic or group exists.
func (c *Client) Failed(code proto.Code) {
	switch code {
	case proto.CodeNotLeader, proto.CodeFencedLeaderEpoch, proto.CodeUnknownLeaderEpoch,
		proto.CodeTopicExists, proto.CodeUnknownGroup:
	default:
		c.Failures++
		c.LastFailure = code
	}
}

// ConnID identifies a connection uniquely for the lifetime of a server.
type ConnID struct {
	Reactor int
	mail.ConnRef
}

// ConnInfo is a snapshot of an open connection.
type ConnInfo struct {
	Client
	ID                       ConnID
	Remote, Principal        string
	Age, Idle                time.Duration
	Blocked                  time.Duration // how long pending output has gone unread
	BytesReceived, BytesSent int64
	BytesWaiting             int
}

func (c *Conn) info() ConnInfo {
	r := c.reactor
	info := ConnInfo{Client: c.Client, ID: ConnID{int(r.index), c.ref}, Remote: c.Remote(),
		Principal: c.Principal.Name, Age: time.Duration(r.now - c.openedAt),
		Idle: time.Duration(c.IdleTime()), BytesReceived: c.received, BytesSent: c.out.written,
		BytesWaiting: c.socket.Buffered() + c.out.recordBytes}
	if c.blocked {
		info.Blocked = time.Duration(r.uptime - c.out.stuckSince)
	}
	return info
}

// infosPerTurn limits how many ConnInfo values a reactor collects per turn, because its clients are
// not served in the meantime.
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
				for _, slot := range r.slots[next:min(next+infosPerTurn, len(r.slots))] {
					if slot.conn != nil && slot.conn.Open() {
						all = append(all, slot.conn.info())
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

// CloseConnection closes a connection and returns its details, or nil if it was not open. It must
// not be called by a reactor.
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

// call runs f on the reactor's thread and waits for it. f may still run after call has failed.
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
