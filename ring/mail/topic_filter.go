package mail

import "crypto/sha256"

// TopicFilter is a Bloom filter of topic names. Its bits are inverted, so that the zero value, which
// earlier releases imply, may have any topic. The encoding is stored, and needs core.LevelJobs.
type TopicFilter [TopicFilterBytes]byte

// TopicFilterBytes keeps false positives below 1 in 1,000 for up to six topics.
const TopicFilterBytes = 16

// NoTopics returns an empty filter.
func NoTopics() (f TopicFilter) {
	for i := range f {
		f[i] = 0xff
	}
	return f
}

// OnlyTopic returns a filter with one topic.
func OnlyTopic(name string) TopicFilter {
	f, hash := NoTopics(), sha256.Sum256([]byte(name))
	for _, bit := range hash[:5] {
		f[bit/8%TopicFilterBytes] &^= 1 << (bit % 8)
	}
	return f
}

// Union returns a filter with the topics of both.
func (f TopicFilter) Union(other TopicFilter) TopicFilter {
	for i := range f {
		f[i] &= other[i]
	}
	return f
}

// HasAll reports whether the filter excludes no topic.
func (f TopicFilter) HasAll() bool { return f == TopicFilter{} }

// MayHave returns false only if the topic was never added.
func (f TopicFilter) MayHave(name string) bool { return f.HasAll() || f.Union(OnlyTopic(name)) == f }

// Body returns the filter as the Body of a message about a group.
func (f TopicFilter) Body() []byte {
	if f.HasAll() {
		return nil
	}
	return append([]byte(nil), f[:]...)
}

// Topics returns the filter in a message about a group.
func (m *Message) Topics() (f TopicFilter) {
	copy(f[:], m.Body)
	return f
}
