package link

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// helloMagic is "PMQN" in ASCII. It distinguishes a node from a client on the wrong port.
	helloMagic = 0x504D514E

	helloBytes = 60

	// HelloBytesMax leaves room for fields that later releases append.
	HelloBytesMax = 1024
)

// ClusterID identifies a cluster. Zero means that the node has not joined one yet.
type ClusterID [16]byte

// DirectoryID identifies a data directory.
type DirectoryID [16]byte

func (c ClusterID) String() string   { return hex.EncodeToString(c[:]) }
func (i DirectoryID) String() string { return hex.EncodeToString(i[:]) }

// Levels decide whether two nodes can link. Newest is the newest feature level that a node's build reads,
// and Oldest is the level that the node requires of its peers.
type Levels struct{ Oldest, Newest core.Level }

// Hello identifies a node. It applies to the whole connection, and later frames don't repeat it.
type Hello struct {
	Cluster     ClusterID
	Node        core.NodeID
	DirectoryID DirectoryID
	Start       uint64 // number of startups on this data directory
	Levels      Levels
	Shards      int // the node's shard count
	// Link identifies the shard on the dialing node that owns this connection, or is Control. The
	// other node's HELLO echoes it.
	Link core.ShardID
	// Credit is how many bytes of batches and messages the other side may have in flight, split
	// equally among its sending shards.
	Credit uint32
	// Epoch is the node's metadata epoch if that metadata lists this data directory, or else 0.
	Epoch uint64

	// The remaining fields are zero in the HELLO of release 0.2.

	History *core.History // of the data directory, as of this startup
	Name    string        // cluster.name
	To      core.NodeID   // the node that was dialed; 0 for a seed, and in a response

	// Recovering means that the node's metadata is corrupt, so Start and History are unknown. The
	// node only fetches the metadata, and then restarts.
	Recovering bool
}

// Optional fields follow the epoch, each as tag u8 | length u16 | bytes.
const (
	helloTagHistory = 1
	helloTagName    = 2
	helloTagTo      = 3

	helloTagRecovering = 8
)

func appendTagged(b []byte, tag byte, value []byte) []byte {
	return append(binary.BigEndian.AppendUint16(append(b, tag), uint16(len(value))), value...)
}

// decodeTagged reads the optional fields and skips those of later releases.
func (h *Hello) decodeTagged(b []byte) {
	for len(b) >= 3 {
		end := 3 + int(binary.BigEndian.Uint16(b[1:]))
		if end > len(b) {
			return
		}
		switch tag, value := b[0], b[3:end]; {
		case tag == helloTagHistory:
			h.History, _ = core.ParseHistory(value)
		case tag == helloTagRecovering:
			h.Recovering = true
		case tag == helloTagName:
			h.Name = string(value)
		case tag == helloTagTo && len(value) == 4:
			h.To = core.NodeID(binary.BigEndian.Uint32(value))
		}
		b = b[end:]
	}
}

// AppendHello appends a HELLO.
func AppendHello(b []byte, h *Hello) []byte {
	b, start := begin(b)
	b = binary.BigEndian.AppendUint32(b, helloMagic)
	b = append(b, h.Cluster[:]...)
	b = binary.BigEndian.AppendUint32(b, uint32(h.Node))
	b = append(b, h.DirectoryID[:]...)
	b = binary.BigEndian.AppendUint64(b, h.Start)
	b = binary.BigEndian.AppendUint16(b, uint16(h.Levels.Oldest))
	b = binary.BigEndian.AppendUint16(b, uint16(h.Levels.Newest))
	b = binary.BigEndian.AppendUint16(b, uint16(h.Shards))
	b = binary.BigEndian.AppendUint16(b, uint16(h.Link))
	b = binary.BigEndian.AppendUint32(b, h.Credit)
	var tagged []byte
	if h.History != nil {
		tagged = appendTagged(tagged, helloTagHistory, h.History.Append(nil))
	}
	if h.Name != "" {
		tagged = appendTagged(tagged, helloTagName, []byte(h.Name))
	}
	if h.To != 0 {
		tagged = appendTagged(tagged, helloTagTo, binary.BigEndian.AppendUint32(nil, uint32(h.To)))
	}
	if h.Recovering {
		tagged = appendTagged(tagged, helloTagRecovering, nil)
	}
	if h.Epoch != 0 || tagged != nil {
		b = append(binary.BigEndian.AppendUint64(b, h.Epoch), tagged...)
	}
	return finish(b, start, KindHello, 0)
}

// ReadHello reads the first frame of a connection. If that is a REFUSE, the error is a *Rejection.
func ReadHello(r io.Reader) (Hello, error) {
	frame := make([]byte, HeaderBytes)
	if _, err := io.ReadFull(r, frame); err != nil {
		return Hello{}, err
	}
	h, err := DecodeHeader(frame)
	if err != nil {
		return Hello{}, err
	}
	if h.Kind != KindHello && h.Kind != KindRejection {
		return Hello{}, fmt.Errorf("%w: the first frame is a %s", ErrProtocol, kinds[h.Kind].name)
	}
	frame = append(frame, make([]byte, h.HeadBytes)...)
	if _, err := io.ReadFull(r, frame[HeaderBytes:]); err != nil {
		return Hello{}, err
	}
	if err := checkHead(frame); err != nil {
		return Hello{}, err
	}
	if h.Kind == KindRejection {
		return Hello{}, decodeRejection(frame[HeaderBytes:])
	}
	return decodeHello(frame[HeaderBytes:])
}

// decodeHello reads the head of a HELLO. It ignores fields appended by later releases.
func decodeHello(head []byte) (h Hello, err error) {
	if magic := binary.BigEndian.Uint32(head); magic != helloMagic {
		return h, fmt.Errorf("%w: wrong magic number in a HELLO frame (got %08x)", ErrProtocol, magic)
	}
	copy(h.Cluster[:], head[4:])
	h.Node = core.NodeID(binary.BigEndian.Uint32(head[20:]))
	copy(h.DirectoryID[:], head[24:])
	h.Start = binary.BigEndian.Uint64(head[40:])
	h.Levels = Levels{core.Level(binary.BigEndian.Uint16(head[48:])),
		core.Level(binary.BigEndian.Uint16(head[50:]))}
	h.Shards = int(binary.BigEndian.Uint16(head[52:]))
	h.Link = core.ShardID(binary.BigEndian.Uint16(head[54:]))
	h.Credit = binary.BigEndian.Uint32(head[56:])
	if len(head) >= helloBytes+8 {
		h.Epoch = binary.BigEndian.Uint64(head[helloBytes:])
		h.decodeTagged(head[helloBytes+8:])
	}
	if h.Node == 0 || h.Shards < 1 || h.Shards > core.ShardsMax || h.Link > Control ||
		h.Levels.Oldest > h.Levels.Newest || h.Credit == 0 {
		return h, fmt.Errorf("%w: a HELLO has invalid values (node %d, %d shards, link %d, levels %d to %d, credit %d)",
			ErrProtocol, h.Node, h.Shards, h.Link, h.Levels.Oldest, h.Levels.Newest, h.Credit)
	}
	return h, nil
}

// Registration is a node's record in the cluster metadata.
type Registration struct {
	DirectoryID DirectoryID
	Start       uint64
	Token       core.StartToken
	Epoch       uint64 // epoch of the metadata that has this record
}

// reject returns the reason to reject the peer, or nil. A node that is not in the metadata is
// accepted, because it needs a connection to register.
func (own *Hello) reject(peer *Hello, registered func(core.NodeID) (Registration, bool)) *Rejection {
	no := func(reason Reason, format string, args ...any) *Rejection {
		return &Rejection{Reason: reason, Text: fmt.Sprintf(format, args...)}
	}
	joining := peer.Cluster == ClusterID{} || own.Cluster == ClusterID{}
	// Check the cluster first, so that a node never acts on another kind of rejection from a foreign
	// cluster.
	switch {
	case !joining && peer.Cluster != own.Cluster:
		return no(ReasonCluster,
			"node %d belongs to cluster %v, but node %d belongs to cluster %v: check cluster.seeds, and whether an address was reused",
			peer.Node, peer.Cluster, own.Node, own.Cluster)
	case joining && peer.Name != own.Name:
		return no(ReasonCluster,
			"node %d has cluster.name %s, but node %d has %s: check cluster.name and cluster.seeds on the new node",
			peer.Node, core.Quote(peer.Name), own.Node, core.Quote(own.Name))
	case peer.Node == own.Node && peer.DirectoryID == own.DirectoryID:
		return no(ReasonSelf,
			"node %d connected to itself or to a copy of its data directory: use the addresses of other nodes",
			own.Node)
	case peer.Node == own.Node:
		return no(ReasonDuplicateID,
			"two nodes have the ID %d: give the new node a different broker.node-id, or correct its cluster.seeds",
			own.Node)
	case peer.Levels.Oldest > own.Levels.Newest || own.Levels.Oldest > peer.Levels.Newest:
		return no(ReasonLevels,
			"node %d supports feature levels %d to %d, but node %d supports %d to %d: upgrade the older node",
			peer.Node, peer.Levels.Oldest, peer.Levels.Newest, own.Node, own.Levels.Oldest,
			own.Levels.Newest)
	}
	known, ok := registered(peer.Node)
	switch {
	case !ok:
		return nil
	case peer.DirectoryID != known.DirectoryID && peer.Epoch > known.Epoch:
		return nil // replaced while this node was away; the peer may bring that update
	case peer.DirectoryID != known.DirectoryID:
		return no(ReasonDirectoryID,
			"node %d comes with the data folder %v, but is registered with %v: start the node with its original data directory. If that directory is lost, run pulsectl cluster replace %d --execute and restart the node",
			peer.Node, peer.DirectoryID, known.DirectoryID, peer.Node)
	case peer.Recovering:
		return nil
	case peer.Start < known.Start:
		return no(ReasonOldCopy, "%s", core.OldCopyText(peer.Node))
	case peer.History.Newest().Value == known.Token.Value:
		return nil // this process registered the token, and may have renewed it since its HELLO
	case !peer.History.Includes(known.Token):
		return no(ReasonOldCopy, "%s", core.OldCopyText(peer.Node))
	}
	return nil
}
