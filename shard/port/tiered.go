package port

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Tiered reports whether the partition is to be uploaded to the bucket. A schedule topic is uploaded
// together with its target, the groups topic together with the first tiered topic, and the transaction
// coordinators never.
func (p *Partition) Tiered() bool {
	if !p.Shard.HasView() || p.Topic.Name == core.TransactionsTopic {
		return false
	}
	if p.Topic.Name == core.GroupsTopic {
		return p.Shard.RemoteMode() != RemoteUnused
	}
	return p.RemoteConfig().Enabled
}

// RemoteConfig returns the partition's settings for tiered storage. A schedule topic has those of its
// target, and an archive has its source's interval between restore points.
func (p *Partition) RemoteConfig() core.TopicRemoteConfig {
	if id, isArchive := core.ArchiveSource(p.Topic.Name); isArchive {
		config := p.Topic.Config.Remote
		if view := p.Shard.Ports.View(); view != nil && view.TopicByID(id) != nil {
			config.RestorePointTime = view.TopicByID(id).Config.Remote.RestorePointTime
		}
		return config
	}
	name, scheduled := proto.ScheduledFor(p.Topic.Name)
	if !scheduled {
		return p.Topic.Config.Remote
	}
	if target := p.Shard.FindTopic(name); target != nil {
		return target.Config.Remote
	}
	return core.TopicRemoteConfig{}
}
