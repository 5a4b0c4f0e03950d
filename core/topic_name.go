package core

import (
	"fmt"
	"slices"
	"strings"
)

// topicNameReserved begins the names of the broker's own topics. Others that begin with "__" are
// free: Kafka's ecosystem is full of them.
const topicNameReserved = "__pulsemq"

// topicsReserved are names beside those: of our topic that is older than that rule, and of Kafka's
// own topics, in which its tools would look for what is not there.
var topicsReserved = []string{GroupsTopic, "__consumer_offsets", "__transaction_state"}

// TopicReserved says whether a name is reserved for topics of the broker's own.
func TopicReserved(name string) bool {
	return strings.HasPrefix(name, topicNameReserved) || slices.Contains(topicsReserved, name)
}

var topicNameAllowed = fmt.Sprintf("use 1 to %d characters from A-Z a-z 0-9 . _ -",
	TopicNameBytesMax)

// TopicNameProblem says why a name cannot be given to a topic, or "" when it can.
// Names never become paths; the rules keep them safe in logs, metric labels,
// URLs and shells.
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
