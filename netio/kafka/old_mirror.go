package kafka

import (
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

var errOldMirror = &proto.Error{Code: proto.CodeUnsupportedVersion,
	Text: "this mirror would omit archived dead jobs: use pulsectl of release 0.5 or later"}

// checkOldMirror returns an error if a request for a queue group's settings comes from a mirror that could
// omit archived jobs. The mirror then reports a problem and refuses to promote, but still copies messages and
// offsets. Release 0.4 is recognized by a setting that it doesn't ask for.
//
// Only the group's coordinator knows its topics, so every topic that the mirror may read counts. See ADR 30.
func (s *session) checkOldMirror(settings []string) (e *proto.Error) {
	if s.conn.Client.Name != "pulsectl-mirror" || !slices.Contains(settings, "filter") ||
		slices.Contains(settings, "filter.backlog") {
		return nil
	}
	var none core.TopicID
	view, prefix := s.reactor.View(), strings.TrimSuffix(core.ArchiveTopic(none), none.String())
	view.TopicsAfter(prefix, func(archive *core.Topic) bool {
		id, isArchive := core.ArchiveSource(archive.Name)
		if t := view.TopicByID(id); isArchive && t != nil && s.conn.May(proto.ResourceTopic, t.Name, proto.RightConsume) {
			s.reactor.log.Warn("a mirror may omit archived jobs: use pulsectl of release 0.5 or later",
				"topic", t.Name, "remote", s.conn.Remote())
			e = errOldMirror
		}
		return isArchive && e == nil
	})
	return e
}
