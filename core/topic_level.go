package core

import "fmt"

// topicKeyLevels holds the feature level of each topic key that was added after the first release.
var topicKeyLevels = map[string]Level{
	"queue.priorities": LevelQueues,
	"message.ttl.ms":   LevelQueues,
	"queue.expired":    LevelQueues,
	"dedup.window.ms":  LevelQueues,

	"min.compaction.lag.ms":        LevelSafeguards,
	"max.compaction.lag.ms":        LevelSafeguards,
	"delete.retention.ms":          LevelSafeguards,
	"retention.unfinished":         LevelSafeguards,
	"queue.backoff.jitter.percent": LevelSafeguards,

	"remote.storage.enable":   LevelTiering,
	"remote.log.copy.disable": LevelTiering,
	"local.retention.ms":      LevelTiering,
	"local.retention.bytes":   LevelTiering,
	"remote.restore.point.ms": LevelTiering,

	"queue.groups":          LevelOperations,
	"queue.error.max.bytes": LevelOperations,
	"queue.failures.max":    LevelOperations,

	"retention.strict": LevelHandover,
	"leader.racks":     LevelHandover,

	"mirror":           LevelMirroring,
	"mirror.source.id": LevelMirroring,

	"mirror.selection": LevelOperations,

	"mirror.keep.history":     LevelJobs,
	"mirror.own.settings":     LevelJobs,
	"mirror.problem":          LevelJobs,
	"mirror.divergence":       LevelJobs,
	"mirror.caught.up":        LevelJobs,
	"mirror.promoted.offsets": LevelJobs,
	"mirror.source.ages":      LevelOperations,
	"mirror.held.groups":      LevelProgress,
	"mirror.max.lag.ms":       LevelProgress,
	"mirror.held.selection":   LevelIntegrity,
	"mirror.released.groups":  LevelIntegrity,

	"dead.letter.former.sources": LevelSafeDefaults,
}

// TopicKeyLevel is the lowest level at which a topic may set a key.
func TopicKeyLevel(name string) Level {
	if IsKafkaSetting(name) {
		return LevelSafeguards
	}
	return max(LevelFirst, topicKeyLevels[name])
}

// LevelErrors reports the values that are newer than their keys, if the level is too low for them.
func (c TopicConfig) LevelErrors(level Level) ConfigErrors {
	if c.RetentionUnfinished != UnfinishedReject || level >= LevelJobs {
		return nil
	}
	return ConfigErrors{{Key: "retention.unfinished", Value: "reject-producers",
		Problem: fmt.Sprintf("this value needs feature %v: run pulsectl upgrade finalize", LevelJobs)}}
}

// SizeErrors reports the sizes that the metadata rejected below LevelSafeguards. Old logs must replay the same way.
func (c TopicConfig) SizeErrors(defaults TopicConfig, level Level) ConfigErrors {
	switch {
	case level >= LevelSafeguards:
	case c.MessageBytesMax > defaults.MessageBytesMax:
		return ConfigErrors{{Key: "max.message.bytes", Value: c.MessageBytesMax.String(),
			Problem: fmt.Sprintf(
				"must be at most the broker's producer.max-batch-bytes (%v); to allow a larger value, run pulsectl upgrade finalize",
				defaults.MessageBytesMax)}}
	case c.SegmentBytes < c.MessageBytesMax+segmentRoomBytes:
		return ConfigErrors{{Key: "segment.bytes", Value: c.SegmentBytes.String(),
			Problem: fmt.Sprintf(
				"a segment must fit the largest batch plus %v of headers: raise segment.bytes to at least %v, lower max.message.bytes (%v), or run pulsectl upgrade finalize",
				segmentRoomBytes, c.MessageBytesMax+segmentRoomBytes, c.MessageBytesMax)}}
	}
	return nil
}
