package netio

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A revocation closes a consumer's connection. The consumer may then reconnect to another reactor, or never
// return to this node. The node therefore remembers the topics that each client has lost, until the client
// reads them again.

// revokedReadsMax bounds the revocations that a node remembers. The oldest is forgotten first.
const revokedReadsMax = 1024

// revokedKey identifies a client across its connections, and a topic that it has lost.
type revokedKey struct {
	principal, client string
	host              netip.Addr
	topic             core.TopicID
}

type revokedRead struct {
	topic, remote string
	permissions   *access.Permissions // before the revocation
	// since is the Reactor.Now time of the revocation or, if restored is set, of the client's first use of
	// the restored permission.
	since    int64
	restored bool
}

// revokedReads is shared by a node's reactors.
type revokedReads struct {
	mu    sync.Mutex
	byKey map[revokedKey]revokedRead
	order core.Queue[revokedKey] // oldest first; it can have keys that were deleted from byKey
}

func (r *revokedReads) add(key revokedKey, read revokedRead) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byKey == nil {
		r.byKey = make(map[revokedKey]revokedRead)
	}
	if _, known := r.byKey[key]; !known {
		if r.order.Len() == revokedReadsMax {
			delete(r.byKey, r.order.Pop())
		}
		r.order.Push(key)
	}
	r.byKey[key] = read
}

func (r *revokedReads) get(key revokedKey) (revokedRead, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	read, known := r.byKey[key]
	return read, known
}

// restore records that a client has used its permission again, and reports whether it had lost it.
func (r *revokedReads) restore(key revokedKey, now int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	read, known := r.byKey[key]
	if known && !read.restored {
		read.since, read.restored = now, true
		r.byKey[key] = read
	}
	return known
}

func (r *revokedReads) remove(key revokedKey) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.byKey, key)
}

// appendTo appends the revocations to a list of failures.
func (r *revokedReads) appendTo(list []FailedRead, now int64) []FailedRead {
	r.mu.Lock()
	defer r.mu.Unlock()
	for key, read := range r.byKey {
		list = append(list, FailedRead{Client: key.client, Remote: read.remote, Principal: key.principal,
			Permissions: read.permissions, Topic: read.topic, Code: proto.CodeNotAllowed,
			Duration: time.Duration(now - read.since), Revoked: true})
	}
	return list
}

func (c *Conn) revokedKey(topic core.TopicID) revokedKey {
	return revokedKey{c.Principal.Name, c.Client.Name, access.HostOf(c.Remote()), topic}
}

// recordRevocation remembers the first topics that the connection has read, and may no longer read.
func (c *Conn) recordRevocation(before *access.Permissions) {
	r, recorded := c.reactor, 0
	for _, used := range c.login.reads.list {
		if used.kind != readTopic || c.May(proto.ResourceTopic, used.name, proto.RightConsume) {
			continue
		}
		if topic := r.view.TopicByName(used.name); topic != nil {
			r.auth.revoked.add(c.revokedKey(topic.ID),
				revokedRead{topic: topic.Name, remote: c.Remote(), permissions: before, since: r.now})
		}
		if recorded++; recorded == clientTopicsMax {
			return
		}
	}
}

// checkRestored is called when the connection first uses the consume permission on a topic. That use may
// only be a commit, so the revocation is remembered until ReadResumed.
func (c *Conn) checkRestored(name string) {
	r := c.reactor
	if topic := r.view.TopicByName(name); topic != nil && r.auth.revoked.restore(c.revokedKey(topic.ID), r.now) {
		c.login.reads.restored = append(c.login.reads.restored, restoredTopic{topic.ID, topic.Name})
	}
}

type restoredTopic struct {
	id   core.TopicID
	name string
}

// forgetRevocation is called when the connection has read a topic, which is given by its ID or its name.
func (c *Conn) forgetRevocation(id core.TopicID, name string) {
	r := &c.login.reads
	if i := slices.IndexFunc(r.restored, func(t restoredTopic) bool { return t.id == id || t.name == name }); i >= 0 {
		c.reactor.auth.revoked.remove(c.revokedKey(r.restored[i].id))
		r.restored = slices.Delete(r.restored, i, i+1)
	}
}

// LostTopic reports whether the client was reading a topic, and may no longer see it. The result doesn't
// depend on whether the topic still exists, so it reveals nothing that the client didn't know.
func (c *Conn) LostTopic(id core.TopicID) bool {
	if c.reactor.auth.Security == nil {
		return false
	}
	read, known := c.reactor.auth.revoked.get(c.revokedKey(id))
	return known && !c.May(proto.ResourceTopic, read.topic, proto.RightSee)
}

// RegainedTopic reports whether the client has a permission back and has not used it, after a revocation and a
// denied lookup on this connection.
func (c *Conn) RegainedTopic() bool {
	for _, f := range c.failedReads {
		if f.lookupDenied && c.reactor.auth.Security != nil && c.May(proto.ResourceTopic, f.name, proto.RightConsume) {
			if read, known := c.reactor.auth.revoked.get(c.revokedKey(f.topic)); known && !read.restored {
				return true
			}
		}
	}
	return false
}
