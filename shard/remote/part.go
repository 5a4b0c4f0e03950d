package remote

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/object"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Part is the port.Part that stores a partition's manifest in Partition.Manifest.
type Part struct {
	*port.Partition
}

// Replay applies a manifest frame, which holds the whole manifest.
func (p *Part) Replay(_ *format.FrameHeader, payload []byte) error { return p.Restore(payload) }

// AppendState appends the manifest, if the partition has one.
func (p *Part) AppendState(b []byte) []byte {
	if p.Manifest == nil {
		return b
	}
	return p.Manifest.Append(b)
}

// Restore loads the output of AppendState.
func (p *Part) Restore(state []byte) error {
	m, err := object.ParseManifest(state)
	if err == nil {
		p.Manifest = m
	}
	return err
}

// Start does nothing.
func (p *Part) Start() {}

// Stop does nothing.
func (p *Part) Stop(*proto.Error) {}
