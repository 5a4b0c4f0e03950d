package cluster

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// view implements core.View as an immutable snapshot. The trees are persistent, so views share all
// unchanged data.
type view struct {
	state   Metadata // a copy that never changes
	brokers []core.Broker
}

// View returns a snapshot of the current state. The first call after a change builds it. After that
// call, threads may share a Metadata that no longer changes.
func (m *Metadata) View() core.View {
	if m.view == nil {
		v := &view{state: *m}
		for _, n := range m.nodes {
			v.brokers = append(v.brokers, core.Broker{ID: n.ID, Rack: n.Rack,
				Listeners: n.Listeners, Shards: int(n.Shards), DirectoryID: n.DirectoryID,
				Start: n.Start, Token: n.Token, Vacant: n.Vacant(), Leaders: n.Leaders})
		}
		m.view = v
	}
	return m.view
}

func (v *view) Epoch() uint64          { return v.state.epoch }
func (v *view) LeadersEpoch() uint64   { return v.state.leadersEpoch }
func (v *view) ClusterID() string      { return v.state.ClusterID() }
func (v *view) Level() core.Level      { return v.state.FeatureLevel() }
func (v *view) Brokers() []core.Broker { return v.brokers }
func (v *view) Topics() int            { return v.state.byName.size }

// TopicDefaults returns the settings that apply unless a topic overrides them.
func (v *view) TopicDefaults() core.TopicConfig { return v.state.Defaults() }

func (v *view) TopicByName(name string) *core.Topic { return v.state.byName.value(name) }

func (v *view) TopicByID(id core.TopicID) *core.Topic { return v.state.byID.value(id) }

func (v *view) Leader(id core.PartitionID) (node core.NodeID, known bool) {
	if id >= v.state.ids.next {
		return 0, false
	}
	first, run, ok := v.state.ranges.floor(id)
	if !ok || uint64(id-first) >= uint64(run.count) {
		return 0, true
	}
	topic := v.state.byID.value(run.topic)
	return topic.Partitions[run.first+core.PartitionNumber(id-first)].Leader, true
}

func (v *view) TopicsAfter(name string, each func(*core.Topic) bool) {
	v.state.byName.after(name, func(_ string, topic *core.Topic) bool { return each(topic) })
}

// Retired reports whether a data directory was decommissioned or replaced.
func (v *view) Retired(directoryID [16]byte) bool {
	return slices.Contains(v.state.retired, directoryID)
}
