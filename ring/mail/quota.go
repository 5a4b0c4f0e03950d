package mail

import (
	"slices"
	"strings"
)

// Quota limits the topics, partitions and groups that a principal can create. A limit of 0 is
// unlimited. A Quota is immutable, so reactors and shards share it.
type Quota struct {
	Principal                  string
	Topics, Partitions, Groups int
	// TopicScope and GroupScope select the topics and groups that count toward the limits.
	TopicScope, GroupScope Scope
}

// Limited is the Body of a RequestAdmin from a principal with a quota on topics or partitions.
type Limited struct {
	Body  any
	Quota *Quota
}

// Scope is a set of topic or group names.
type Scope struct {
	Names    []string // sorted
	Prefixes []string
}

// Contains reports whether a name is in the scope.
func (s *Scope) Contains(name string) bool {
	_, found := slices.BinarySearch(s.Names, name)
	return found || slices.ContainsFunc(s.Prefixes,
		func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// MessageCountGroups asks a partition of core.GroupsTopic for its groups in a scope. Body is from
// AppendGroupCount. The response has the number of existing groups in Records, and the number of
// other groups that are waiting to be created in WaitingGroups.
const MessageCountGroups MessageKind = 0x60

// AppendGroupCount appends the body of MessageCountGroups. It has a line with the group that the
// sender wants to create, and then a line "=NAME" or "*PREFIX" for each part of the scope.
func AppendGroupCount(b []byte, group string, s *Scope) []byte {
	b = append(b, group...)
	for _, name := range s.Names {
		b = append(append(b, "\n="...), name...)
	}
	for _, prefix := range s.Prefixes {
		b = append(append(b, "\n*"...), prefix...)
	}
	return b
}

// ParseGroupCount reads what AppendGroupCount wrote.
func ParseGroupCount(body []byte) (group string, s Scope) {
	group, lines, _ := strings.Cut(string(body), "\n")
	for line := range strings.SplitSeq(lines, "\n") {
		if name, ok := strings.CutPrefix(line, "="); ok {
			s.Names = append(s.Names, name)
		} else if prefix, ok := strings.CutPrefix(line, "*"); ok {
			s.Prefixes = append(s.Prefixes, prefix)
		}
	}
	return group, s
}

// IDOwner is a principal that uses transactional IDs. It is zero if authentication is off.
type IDOwner struct {
	Principal string
	IDsMax    int // its quota for the whole cluster; 0 is unlimited
}
