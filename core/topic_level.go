package core

// topicKeyLevels are the keys of a topic that the first release does not know.
var topicKeyLevels = map[string]Level{
	"queue.priorities": LevelQueues,
	"message.ttl.ms":   LevelQueues,
	"queue.expired":    LevelQueues,
	"dedup.window.ms":  LevelQueues,

	"retention.unfinished":         LevelSafeguards,
	"queue.backoff.jitter.percent": LevelSafeguards,
}

// TopicKeyLevel is the lowest level at which a topic may set a key.
func TopicKeyLevel(name string) Level { return max(LevelFirst, topicKeyLevels[name]) }
