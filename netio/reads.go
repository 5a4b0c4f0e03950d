package netio

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/proto"
)

// Subscriptions, long polls and leases outlive the request that was authorized. A connection therefore
// remembers the topics and groups that it has read, and is closed when it loses one of them.
//
// Asking each session what it has open would be more precise, but an overlooked kind of reader would escape a
// deny. A pattern is recorded as its literal prefixes, so that a reactor never runs a client's regular expression.
// Patterns count because a waiting heartbeat keeps its old permissions.

const (
	// readsBytesMax limits a connection's reads to about 1,000 names.
	readsBytesMax = 80 << 10
	// A reactor's lists of reads may use 1/readsShare of the largest reservation in the budget for
	// subscriptions. The rest of that budget is left for the subscriptions themselves.
	readsShare = 4
	// readBytes is the memory of a read without its name, including the list's spare capacity.
	readBytes = 64
	// readPrefixesMax is low, because checking a prefix visits every rule that may have changed.
	readPrefixesMax = 64
)

type readKind uint8

const (
	readTopic readKind = iota
	readGroup
	readPrefix // the topics that a subscription's pattern can match
)

type read struct {
	kind readKind
	name string
}

// reads lists a connection's uses of the consume and join permissions. If it reaches a limit or gets no
// memory, it overflows: the list is dropped, and the loss of any read permission closes the connection.
type reads struct {
	list       []read             // sorted
	memory     memory.Reservation // from the budget for subscriptions
	restored   []restoredTopic    // the topics in list that the client had lost, and has not read since
	prefixes   uint8
	overflowed bool
}

// recordUse remembers a topic or group that the connection was allowed to read.
func (c *Conn) recordUse(name string, permission proto.Right) {
	switch permission {
	case proto.RightConsume:
		c.recordRead(readTopic, name)
	case proto.RightJoin:
		c.recordRead(readGroup, name)
	}
}

// recordRead allocates only for a name that is new.
func (c *Conn) recordRead(kind readKind, name string) {
	r := &c.login.reads
	if r.overflowed || c.reactor.auth.Security == nil {
		return
	}
	at, found := slices.BinarySearchFunc(r.list, read{kind, name}, func(a, b read) int {
		return cmp.Or(cmp.Compare(a.kind, b.kind), strings.Compare(a.name, b.name))
	})
	if found {
		return
	}
	if kind == readPrefix {
		r.prefixes++
	}
	bytes := readBytes + len(name)
	if r.prefixes > readPrefixesMax || r.memory.Bytes()+bytes > readsBytesMax ||
		c.reactor.auth.readsBytes+bytes > c.reactor.Memory.Subscriptions.ReservationMax()/readsShare ||
		!c.reactor.Memory.Subscriptions.ReserveLarge(&r.memory, c.MemoryPrincipal(), bytes) {
		c.dropReads()
		return
	}
	c.reactor.auth.readsBytes += bytes
	r.list = slices.Insert(r.list, at, read{kind, strings.Clone(name)})
	if kind == readTopic {
		c.checkRestored(name)
	}
}

// dropReads frees the list, and keeps it from growing again.
func (c *Conn) dropReads() {
	c.reactor.auth.readsBytes -= c.login.reads.memory.Bytes()
	c.reactor.Memory.Subscriptions.Release(&c.login.reads.memory)
	c.login.reads = reads{overflowed: true}
}

// lost describes a read that the new authorization no longer allows. It returns "" if there is none.
func (r *reads) lost(now *authorization, before *access.Permissions) string {
	if len(r.list) == 0 && !r.overflowed || now.keepsReading(before) {
		return ""
	}
	if r.overflowed {
		return "a topic or group that it may be using"
	}
	for _, used := range r.list {
		switch p := now.permissions; {
		case used.kind == readTopic && !p.On(proto.ResourceTopic, used.name).Has(proto.RightConsume):
			topic, _ := proto.ScheduledFor(used.name)
			return "topic " + core.Quote(topic)
		case used.kind == readGroup && !p.On(proto.ResourceGroup, used.name).Has(proto.RightJoin):
			return "group " + core.Quote(used.name)
		case used.kind == readPrefix && !p.KeepsReadingPrefix(before, used.name):
			return "a topic that its pattern may match"
		}
	}
	return ""
}

// keepsReading reports whether the connection's new authorization allows all of its reads.
func (c *Conn) keepsReading(before *access.Permissions) bool {
	l := &c.login
	if l.lostRead = l.reads.lost(l.authorization, before); l.lostRead != "" {
		c.recordRevocation(before)
	}
	return l.lostRead == ""
}

// LostRead describes the topic or group whose loss closes the connection. It returns "" if the connection
// is closed for another reason.
func (c *Conn) LostRead() string {
	if c.login.endReason != "" {
		return ""
	}
	return c.login.lostRead
}
