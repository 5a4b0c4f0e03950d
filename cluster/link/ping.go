package link

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/core"
)

const (
	pingBytesMin = 18

	// NodesMax bounds the nodes of a cluster.
	NodesMax = 256
)

// Ping is a node's status.
type Ping struct {
	MetadataEpoch uint64 // the last epoch that it applied
	DiskFree      uint64 // bytes free on the file system of its data directory
	Load          uint16 // of its busiest shard, in thousandths
	// Heard are the nodes that it hears, in any order, at most NodesMax.
	Heard []core.NodeID
}

// AppendPing appends a PING.
func AppendPing(b []byte, p *Ping) []byte {
	b, start := begin(b)
	b = binary.BigEndian.AppendUint64(b, p.MetadataEpoch)
	b = binary.BigEndian.AppendUint64(b, p.DiskFree)
	b = binary.BigEndian.AppendUint16(b, p.Load)
	for _, node := range p.Heard {
		b = binary.BigEndian.AppendUint32(b, uint32(node))
	}
	return finish(b, start, KindPing, 0)
}

// decode reads the head of a PING, reusing p.Heard.
func (p *Ping) decode(head []byte) error {
	p.MetadataEpoch = binary.BigEndian.Uint64(head)
	p.DiskFree = binary.BigEndian.Uint64(head[8:])
	p.Load = binary.BigEndian.Uint16(head[16:])
	p.Heard = p.Heard[:0]
	for list := head[pingBytesMin:]; len(list) > 0; list = list[4:] {
		if len(list) < 4 {
			return errTruncatedList(KindPing)
		}
		p.Heard = append(p.Heard, core.NodeID(binary.BigEndian.Uint32(list)))
	}
	return nil
}
