package cluster

import (
	"slices"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
)

// view implements core.View as an immutable snapshot. The trees are persistent, so views share all
// unchanged data.
type view struct {
	epoch     uint64
	clusterID string
	access    *access.Policy
	level     core.Level
	brokers   []core.Broker
	byName    tree[string, *core.Topic]
	byID      tree[core.TopicID, *core.Topic]
	ranges    tree[core.PartitionID, partitionRange]
	next      core.PartitionID

	queueGroups tree[string, *core.QueueGroup]
	retired     [][16]byte
	deadLetters tree[string, int]
	pins        tree[core.PartitionID, []core.NodeID]
}

// View returns a snapshot of the current state. The first call after a change builds it. After that
// call, threads may share a Metadata that no longer changes.
func (m *Metadata) View() core.View {
	if m.view == nil {
		v := &view{epoch: m.epoch, clusterID: m.options.ClusterID, byName: m.byName, byID: m.byID,
			ranges: m.ranges, next: m.ids.next, level: m.FeatureLevel()}
		for _, n := range m.nodes {
			v.brokers = append(v.brokers, core.Broker{ID: n.ID, Rack: n.Rack,
				Listeners: n.Listeners, Shards: int(n.Shards), DirectoryID: n.DirectoryID,
				Start: n.Start, Token: n.Token, Vacant: n.Vacant(), Leaders: n.Leaders})
		}
		v.access, v.queueGroups = m.access, m.queueGroups
		v.retired, v.deadLetters, v.pins = m.retired, m.deadLetters, m.pins
		m.view = v
	}
	return m.view
}

func (v *view) Epoch() uint64          { return v.epoch }
func (v *view) ClusterID() string      { return v.clusterID }
func (v *view) Level() core.Level      { return v.level }
func (v *view) Brokers() []core.Broker { return v.brokers }
func (v *view) Topics() int            { return v.byName.size }

func (v *view) TopicByName(name string) *core.Topic {
	topic, _ := v.byName.get(name)
	return topic
}

func (v *view) TopicByID(id core.TopicID) *core.Topic {
	topic, _ := v.byID.get(id)
	return topic
}

func (v *view) Leader(id core.PartitionID) (node core.NodeID, known bool) {
	if id >= v.next {
		return 0, false
	}
	first, run, ok := v.ranges.floor(id)
	if !ok || uint64(id-first) >= uint64(run.count) {
		return 0, true
	}
	topic, _ := v.byID.get(run.topic)
	return topic.Partitions[run.first+core.PartitionNumber(id-first)].Leader, true
}

func (v *view) TopicsAfter(name string, each func(*core.Topic) bool) {
	v.byName.after(name, func(_ string, topic *core.Topic) bool { return each(topic) })
}

// Retired reports whether a data directory was decommissioned or replaced.
func (v *view) Retired(directoryID [16]byte) bool { return slices.Contains(v.retired, directoryID) }
