package core

import "strings"

const archiveTopicPrefix = topicNameReserved + ".dead."

// ArchiveTopic returns the name of the internal topic that stores a topic's old dead jobs. The name has
// the topic's ID, because the topic's own name may be too long for a prefix.
func ArchiveTopic(source TopicID) string { return archiveTopicPrefix + source.String() }

// IsArchiveTopic reports whether a name is reserved for ArchiveTopic.
func IsArchiveTopic(name string) bool { return strings.HasPrefix(name, archiveTopicPrefix) }

// ArchiveSource is the inverse of ArchiveTopic. It returns false for any other name.
func ArchiveSource(name string) (TopicID, bool) {
	text, found := strings.CutPrefix(name, archiveTopicPrefix)
	if !found {
		return TopicID{}, false
	}
	id, err := ParseTopicID(text)
	return id, err == nil
}
