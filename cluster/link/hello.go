package link

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// helloMagic is "PMQN" in ASCII. It tells a node from a client that has the wrong port.
	helloMagic = 0x504D514E

	helloBytes = 60

	// HelloBytesMax leaves later releases room for what they add behind.
	HelloBytesMax = 1024
)

// ClusterID names a cluster; all zero says that the node belongs to none yet.
type ClusterID [16]byte

// Incarnation names a data folder.
type Incarnation [16]byte

func (c ClusterID) String() string   { return hex.EncodeToString(c[:]) }
func (i Incarnation) String() string { return hex.EncodeToString(i[:]) }

// Levels are the feature levels that a build can read.
type Levels struct{ Oldest, Newest core.Level }

// Hello says who a node is. What it says holds for the whole connection: nothing later repeats
// it.
type Hello struct {
	Cluster     ClusterID
	Node        core.NodeID
	Incarnation Incarnation
	Start       uint64 // counts the starts of the node's process on its data folder
	Levels      Levels
	Shards      int // of the node
	// Link is the shard of the dialing node whose link this is, or Control. The answer repeats it.
	Link core.ShardID
	// Credit is how many bytes of batches and messages the other side may have under way, in equal
	// parts for the shards that send.
	Credit uint32
	// Epoch is that of the node's metadata, if they know it with this data folder; else 0.
	Epoch uint64
}

// AppendHello appends a HELLO.
func AppendHello(b []byte, h *Hello) []byte {
	b, start := begin(b)
	b = binary.BigEndian.AppendUint32(b, helloMagic)
	b = append(b, h.Cluster[:]...)
	b = binary.BigEndian.AppendUint32(b, uint32(h.Node))
	b = append(b, h.Incarnation[:]...)
	b = binary.BigEndian.AppendUint64(b, h.Start)
	b = binary.BigEndian.AppendUint16(b, uint16(h.Levels.Oldest))
	b = binary.BigEndian.AppendUint16(b, uint16(h.Levels.Newest))
	b = binary.BigEndian.AppendUint16(b, uint16(h.Shards))
	b = binary.BigEndian.AppendUint16(b, uint16(h.Link))
	b = binary.BigEndian.AppendUint32(b, h.Credit)
	if h.Epoch != 0 {
		b = binary.BigEndian.AppendUint64(b, h.Epoch)
	}
	return finish(b, start, KindHello, 0)
}

// decodeHello reads the head of a HELLO. What a later release has added behind is left alone.
func decodeHello(head []byte) (h Hello, err error) {
	if magic := binary.BigEndian.Uint32(head); magic != helloMagic {
		return h, fmt.Errorf("%w: a HELLO that begins with %08x", ErrProtocol, magic)
	}
	copy(h.Cluster[:], head[4:])
	h.Node = core.NodeID(binary.BigEndian.Uint32(head[20:]))
	copy(h.Incarnation[:], head[24:])
	h.Start = binary.BigEndian.Uint64(head[40:])
	h.Levels = Levels{core.Level(binary.BigEndian.Uint16(head[48:])),
		core.Level(binary.BigEndian.Uint16(head[50:]))}
	h.Shards = int(binary.BigEndian.Uint16(head[52:]))
	h.Link = core.ShardID(binary.BigEndian.Uint16(head[54:]))
	h.Credit = binary.BigEndian.Uint32(head[56:])
	if len(head) >= helloBytes+8 {
		h.Epoch = binary.BigEndian.Uint64(head[helloBytes:])
	}
	if h.Node == 0 || h.Shards < 1 || h.Shards > core.ShardsMax || h.Link > Control ||
		h.Levels.Oldest > h.Levels.Newest || h.Credit == 0 {
		return h, fmt.Errorf("%w: a HELLO of node %d with %d shards, link %d, levels %d to %d, credit %d",
			ErrProtocol, h.Node, h.Shards, h.Link, h.Levels.Oldest, h.Levels.Newest, h.Credit)
	}
	return h, nil
}

// Registration is what the cluster's metadata hold of a node.
type Registration struct {
	Incarnation Incarnation
	Start       uint64
	Epoch       uint64 // of the metadata that say so
}

// refuse says why this node does not talk to the peer, or nil. A node that the metadata do not
// know is let in: it has to ask somebody to register it.
func (own *Hello) refuse(peer *Hello, registered func(core.NodeID) (Registration, bool)) *Refusal {
	no := func(reason Reason, format string, args ...any) *Refusal {
		return &Refusal{Reason: reason, Text: fmt.Sprintf(format, args...)}
	}
	switch {
	case peer.Node == own.Node && peer.Incarnation == own.Incarnation:
		return no(ReasonSelf,
			"node %d connected to itself or to a copy of its data directory: use the addresses of other nodes",
			own.Node)
	case peer.Node == own.Node:
		return no(ReasonNumber,
			"two nodes have the ID %d: give one of them a different broker.node-id and an empty data directory",
			own.Node)
	case peer.Cluster != own.Cluster && peer.Cluster != ClusterID{} && own.Cluster != ClusterID{}:
		return no(ReasonCluster,
			"node %d belongs to cluster %v, but node %d belongs to cluster %v: to move a node to another cluster, start it with an empty data directory",
			peer.Node, peer.Cluster, own.Node, own.Cluster)
	case peer.Levels.Oldest > own.Levels.Newest || own.Levels.Oldest > peer.Levels.Newest:
		return no(ReasonLevels,
			"node %d supports feature levels %d to %d, but node %d supports %d to %d: upgrade the older node to an intermediate release first",
			peer.Node, peer.Levels.Oldest, peer.Levels.Newest, own.Node, own.Levels.Oldest,
			own.Levels.Newest)
	}
	known, ok := registered(peer.Node)
	switch {
	case !ok:
		return nil
	case peer.Incarnation != known.Incarnation && peer.Epoch > known.Epoch:
		return nil // it was replaced while this node was away, and may be the one to tell it so
	case peer.Incarnation != known.Incarnation:
		return no(ReasonIncarnation,
			"node %d comes with the data folder %v, but the cluster knows it with %v: start it with its original data directory; if that is lost, run pulsectl cluster replace %d and start it again",
			peer.Node, peer.Incarnation, known.Incarnation, peer.Node)
	case peer.Start < known.Start:
		return no(ReasonStart,
			"the data directory of node %d is an old copy (it is at startup %d, and the cluster has seen startup %d), so it is missing acknowledged data: start the node with its latest directory, or as a new node with an empty directory and a new broker.node-id",
			peer.Node, peer.Start, known.Start)
	}
	return nil
}
