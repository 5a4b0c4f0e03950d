package core

import (
	"fmt"
	"slices"
	"strings"
)

// topicNameReserved is the prefix of the broker's internal topics. Other names that start with "__"
// are allowed, because Kafka's ecosystem uses many of them.
const topicNameReserved = "__pulsemq"

// topicsReserved lists the other reserved names: GroupsTopic, which predates the prefix, and
// Kafka's internal topics, in which Kafka tools would expect data that is not there.
var topicsReserved = []string{GroupsTopic, "__consumer_offsets", "__transaction_state"}

// TopicReserved reports whether a name is reserved for internal topics.
func TopicReserved(name string) bool {
	return strings.HasPrefix(name, topicNameReserved) || slices.Contains(topicsReserved, name)
}

// CoordinatorTopics are the topics whose partition leaders are coordinators. Each is created on
// first use, stores state instead of messages, and has a replication factor that follows the
// cluster.
var CoordinatorTopics = [...]string{GroupsTopic, TransactionsTopic}

// IsCoordinatorTopic reports whether a name is one of CoordinatorTopics.
func IsCoordinatorTopic(name string) bool { return slices.Contains(CoordinatorTopics[:], name) }

var topicNameAllowed = fmt.Sprintf("use 1 to %d characters from A-Z a-z 0-9 . _ -",
	TopicNameBytesMax)

// TopicNameProblem returns the reason why a topic name is invalid, or "". Names are never used as
// paths. The rules keep them safe in logs, metric labels, URLs and shells.
func TopicNameProblem(name string) string {
	switch {
	case name == "":
		return "the topic name is empty; " + topicNameAllowed
	case len(name) > TopicNameBytesMax:
		return fmt.Sprintf("topic name %s is too long; %s", Quote(name), topicNameAllowed)
	case name == "." || name == "..":
		return fmt.Sprintf("topic name %s is not allowed because it looks like a directory; %s",
			Quote(name), topicNameAllowed)
	}
	for i := 0; i < len(name); i++ {
		if !topicNameByte(name[i]) {
			return fmt.Sprintf("topic name %s has an invalid character at byte %d; %s",
				Quote(name), i, topicNameAllowed)
		}
	}
	if TopicReserved(name) {
		return fmt.Sprintf("topic name %s is reserved: names that start with %q and %s are for the broker's internal use",
			Quote(name), topicNameReserved, strings.Join(topicsReserved, ", "))
	}
	return ""
}

func topicNameByte(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '.' ||
		c == '_' || c == '-'
}
