package proto

import (
	"fmt"
	"hash/fnv"
)

// ReplayGroupPrefix starts the names of the groups in which replays of dead letters store their
// progress below feature level 9.
const ReplayGroupPrefix = "dlq-replay."

// ReplayGroupName returns the name of a replay's group. The name identifies the dead-letter topic, the
// destination ("" for each message's origin), and the filters, which are sorted pairs of name and value.
func ReplayGroupName(topic, to string, filters ...[2]string) string {
	const topicBytesMax = 150 // a group name's length is limited
	h := fnv.New64a()
	fmt.Fprintf(h, "%q %q", topic, to)
	for _, f := range filters {
		fmt.Fprintf(h, " %q=%q", f[0], f[1])
	}
	return fmt.Sprintf("%s%.*s.%016x", ReplayGroupPrefix, topicBytesMax, topic, h.Sum64())
}
