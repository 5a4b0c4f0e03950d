package shard

import (
	"encoding/binary"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A follower can't reject what its leader has appended. The nodes of a cluster therefore tell each other how much
// memory for state they have free, and a leader admits no more than its followers have room for. See ADRs 10 and 15.

// peerMemoryTTL is how long a node that has gone silent still limits the others.
const peerMemoryTTL = int64(30 * time.Second)

// peerMemory is another node's last announcement.
type peerMemory struct {
	deficit int // how much less it had free than this node
	wanted  int // the largest request that it had rejected
	expires int64
}

// announceMemory is called after a count. It sends this node's free memory to the other nodes.
func (m *Machine) announceMemory() {
	c, node := &m.census, m.Options.StateMemory
	if node == nil || !m.clustered() || m.Options.Shard != 0 || m.Now < c.announceAt {
		return
	}
	c.announceAt = m.Now + countInterval/2
	m.yieldToPeers()
	if m.HasView() {
		body := binary.BigEndian.AppendUint64(make([]byte, 0, 16), uint64(node.Announced()))
		m.SendMessage(&mail.Message{Kind: mail.MessageMemory, From: m.Address(),
			Body: binary.BigEndian.AppendUint64(body, uint64(node.TakeWanted()))})
	}
}

// receiveMemory handles mail.MessageMemory.
func (m *Machine) receiveMemory(r *mail.Message) {
	c, node := &m.census, m.Options.StateMemory
	if node == nil || m.Options.Shard != 0 || len(r.Body) < 16 {
		return
	}
	if c.peers == nil {
		c.peers = map[core.NodeID]peerMemory{}
	}
	c.peers[r.From.Node] = peerMemory{deficit: node.Free() - max(0, int(binary.BigEndian.Uint64(r.Body))),
		wanted: int(binary.BigEndian.Uint64(r.Body[8:])), expires: m.Now + peerMemoryTTL}
	m.yieldToPeers()
}

// yieldToPeers applies the announcements that haven't expired.
func (m *Machine) yieldToPeers() {
	deficits, wanted := make(map[core.NodeID]int, len(m.census.peers)), 0
	for id, p := range m.census.peers {
		if m.Now >= p.expires {
			delete(m.census.peers, id)
		} else {
			deficits[id], wanted = p.deficit, max(wanted, p.wanted)
		}
	}
	m.Options.StateMemory.YieldToPeers(deficits, wanted)
}
