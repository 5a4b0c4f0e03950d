package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// checkOldBackup returns an error if a DESCRIBE_DEAD_LETTERS request comes from a backup that would omit
// archived jobs. The backup of pulsectl 0.4 sends that request for every partition, while its other commands
// send it only for dead-letter topics. See ADR 30.
func (s *session) checkOldBackup(id core.TopicID) *proto.Error {
	if !s.predatesArchives || s.conn.Client.Name != "pulsectl" || s.reactor.View().TopicByName(core.ArchiveTopic(id)) == nil {
		return nil
	}
	topic, e := s.scope().Topic("", id)
	if e != nil {
		return e
	}
	s.reactor.log.Warn("rejected a backup that would omit archived jobs: use pulsectl of release 0.5 or later",
		"topic", topic.Name, "remote", s.conn.Remote())
	return proto.CodeInvalidRequest.Errorf(
		"this pulsectl can't read the archived dead jobs of topic %s, so a backup would omit them: use pulsectl of release 0.5 or later",
		topic.Name)
}
