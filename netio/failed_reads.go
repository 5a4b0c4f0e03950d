package netio

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A connection remembers the topics that it has failed to read, until it reads them again. The record
// has no timeout, because a client may stop after a single error.

// failedReadersMax bounds the connections that a reactor tracks, and clientTopicsMax bounds the topics
// of each. Further failures are ignored.
const failedReadersMax = 128

// FailedRead describes a client that got an error for a topic, and has not read the topic since.
type FailedRead struct {
	Client, Remote, Principal string
	Permissions               *access.Permissions
	Topic                     string
	Code                      proto.Code // the latest error
	// Duration is the time since the first error. It is 0 if the client may have recovered on another connection.
	Duration time.Duration
	// Revoked is set if a revocation has closed the connection. The client itself may be gone.
	Revoked bool
}

type failedRead struct {
	topic core.TopicID
	name  string
	code  proto.Code
	since int64 // Reactor.Uptime
	// lookupOnly is set if the client has only been denied the topic's metadata. It may never read
	// on this connection, so the failure ends when the permission returns.
	lookupOnly   bool
	lookupDenied bool // at least once
	// redirected is set if the client has tried again, and was told that the partition has moved.
	redirected bool
}

// ReadFailed records an error for a fetch, subscription or lease. The topic is nil if it doesn't exist.
func (c *Conn) ReadFailed(topic *core.Topic, code proto.Code) {
	switch code {
	case proto.CodeNotLeader, proto.CodeFencedLeaderEpoch, proto.CodeUnknownLeaderEpoch, proto.CodeStaleEpoch,
		proto.CodeShuttingDown: // the partition is moving to another node or consumer
		for i := range c.failedReads {
			if f := &c.failedReads[i]; topic != nil && f.topic == topic.ID {
				f.redirected = true
			}
		}
	case proto.CodeOverloaded, proto.CodeTimedOut: // the client is being slowed down
	default:
		c.recordFailedRead(topic, code, false)
	}
}

func (c *Conn) recordFailedRead(topic *core.Topic, code proto.Code, lookup bool) {
	if topic == nil {
		return
	}
	for i := range c.failedReads {
		if f := &c.failedReads[i]; f.topic == topic.ID {
			f.code, f.lookupOnly, f.redirected = code, f.lookupOnly && lookup, false
			f.lookupDenied = f.lookupDenied || lookup
			return
		}
	}
	r := c.reactor
	if c.failedReads == nil {
		if len(r.failedReaders) == failedReadersMax {
			return
		}
		r.failedReaders = append(r.failedReaders, c.ref)
	}
	if len(c.failedReads) < clientTopicsMax {
		c.failedReads = append(c.failedReads,
			failedRead{topic: topic.ID, name: topic.Name, code: code, since: r.uptime, lookupOnly: lookup, lookupDenied: lookup})
	}
}

// HasFailedReads reports whether a successful read must call ReadResumed.
func (c *Conn) HasFailedReads() bool { return len(c.failedReads)+len(c.login.reads.restored) > 0 }

// ReadResumed forgets the failure of a topic, which is given by its ID or its name.
func (c *Conn) ReadResumed(id core.TopicID, name string) {
	c.failedReads = slices.DeleteFunc(c.failedReads, func(f failedRead) bool { return f.topic == id || f.name == name })
	c.forgetRevocation(id, name)
}

// mayReadElsewhere reports whether the client may have recovered on another connection. An unavailable
// partition usually gets a new leader.
func (c *Conn) mayReadElsewhere(f *failedRead) bool {
	return f.redirected || f.code == proto.CodePartitionUnavailable ||
		f.lookupOnly && c.May(proto.ResourceTopic, f.name, proto.RightSee)
}

// FailedReads lists the failures of open connections, and stops tracking connections that have none.
// The first reactor also lists the node's revocations.
func (r *Reactor) FailedReads() (list []FailedRead) {
	r.failedReaders = slices.DeleteFunc(r.failedReaders, func(ref mail.ConnRef) bool {
		c := r.conn(ref)
		if c == nil || !c.Open() {
			return true
		}
		c.failedReads = slices.DeleteFunc(c.failedReads, func(f failedRead) bool { return r.view.TopicByID(f.topic) == nil })
		if len(c.failedReads) == 0 {
			c.failedReads = nil
		}
		return c.failedReads == nil
	})
	for _, ref := range r.failedReaders {
		c := r.conn(ref)
		for i := range c.failedReads {
			f := &c.failedReads[i]
			if c.mayReadElsewhere(f) {
				f.since = r.uptime
			}
			list = append(list, FailedRead{Client: c.Client.Name, Remote: c.Remote(), Principal: c.Principal.Name,
				Permissions: c.Permissions(), Topic: f.name, Code: f.code, Duration: time.Duration(r.uptime - f.since)})
		}
	}
	if r.index == 0 && r.auth.Security != nil {
		list = r.auth.revoked.appendTo(list, r.now)
	}
	return list
}
