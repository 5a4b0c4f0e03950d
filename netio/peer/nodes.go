package peer

import (
	"log/slog"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/secure"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// NodesOptions configures a node's connections to the rest of its cluster.
type NodesOptions struct {
	Node        core.NodeID
	DirectoryID [16]byte
	Start       uint64 // the data directory's start number
	History     *core.History
	ClusterName string
	Listen      string // HOST:PORT
	Seeds       []string
	TLS         *secure.Store // nil disables TLS
	Mail        *mail.Nodes
	Clock       core.Clock
	Log         *slog.Logger
}

// Nodes runs a Router over real sockets. It connects to every node in the metadata. It also dials
// the seed addresses while it knows of no nodes, or while a known node is unreachable.
type Nodes struct{ loop *Loop }

// ConnectNodes starts listening and dialing.
func ConnectNodes(o NodesOptions) (*Nodes, error) {
	r := NewRouter(o)
	loop, err := Start(Options{Peers: r.Peers, Clock: o.Clock, Log: o.Log, Listen: o.Listen,
		TLS: o.TLS, OnTick: r.Tick, OnKick: r.Send, Flush: r.Flush})
	if err != nil {
		return nil, err
	}
	o.Mail.Kicker = loop
	return &Nodes{loop}, nil
}

// Busy returns the time that the replication thread has spent working.
func (n *Nodes) Busy() time.Duration { return n.loop.Busy() }

// Stop sends the messages that the shards have queued, and closes every connection.
func (n *Nodes) Stop() error { return n.loop.Stop() }
