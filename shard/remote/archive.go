package remote

import (
	"encoding/binary"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// A partition's state refers to dead jobs in its archive, which has restore points of its own. A restore point
// therefore waits until the archive's has those jobs. Until then, the previous one has them (ADR 21).

// archiveWaitMax limits that wait, so that a broken archive doesn't leave all new messages unprotected.
const archiveWaitMax = 10 * time.Minute

// archiveWait asks a partition's archive for a restore point.
type archiveWait struct {
	session  *session
	rpc      port.RPC
	asked    int64 // the archive offset in the pending request, or 0
	flushed  int64 // the one in the last request that has ended the wait
	tries    int   // since then
	retryAt  int64 // monotonic
	giveUpAt int64 // monotonic
}

// awaitsArchive reports whether a restore point must wait, because the bucket may lack some of the archive's
// records below an offset.
func (s *session) awaitsArchive(to int64) bool {
	w, view := &s.archive, s.Shard.Ports.View()
	if to == 0 || to == w.flushed {
		w.end(to)
		return false
	}
	if w.tries == 0 {
		w.retryAt, w.giveUpAt = s.Shard.Now, s.Shard.Now+int64(archiveWaitMax)
	}
	archive := view.TopicByName(core.ArchiveTopic(s.Topic.ID))
	if archive == nil || !archive.Config.Remote.Enabled || int(s.Number) >= len(archive.Partitions) || s.due(w.giveUpAt) {
		w.end(to)
		return false
	}
	if w.asked == 0 && s.due(w.retryAt) {
		w.asked, w.tries = to, w.tries+1
		s.Shard.SendRPC(&w.rpc, w, &mail.Message{Kind: mail.MessageFlushArchive,
			Partition: archive.Partitions[s.Number].ID, Body: binary.BigEndian.AppendUint64(nil, uint64(to))})
	}
	return true
}

func (w *archiveWait) end(flushed int64) {
	w.rpc.Cancel()
	w.asked, w.flushed, w.tries = 0, flushed, 0
}

// OnResponse ends the wait, or schedules another request.
func (w *archiveWait) OnResponse(response *mail.Message) {
	if response.Code == proto.CodeNone {
		w.end(w.asked)
	} else {
		w.asked, w.retryAt = 0, min(w.session.retryTime(w.tries), w.session.Shard.Now+int64(time.Second))
	}
	w.session.wake()
}

// Message handles mail.MessageFlushArchive.
func (p *Part) Message(m *mail.Message) {
	var response mail.Message
	switch {
	case len(m.Body) != 8 || !core.IsArchiveTopic(p.Topic.Name):
		response.Code = proto.CodeInvalidRequest
	case !p.hasPointUpTo(core.Offset(binary.BigEndian.Uint64(m.Body))):
		response.Code = proto.CodeOverloaded
		if err := p.Flush(); err != nil {
			response.Code = err.Code
		}
	case !p.inUploadedMetadata():
		response.Code = proto.CodeOverloaded
	}
	p.Shard.RespondToRPC(m.From, m.RequestID, response)
}

// hasPointUpTo reports whether the newest restore point has the log's records below an offset.
func (p *Part) hasPointUpTo(end core.Offset) bool {
	s := p.session
	return s != nil && s.points.newest != nil && s.points.newest.logEnd >= min(end, p.Replica.LogEndOffset())
}

// inUploadedMetadata reports whether a restore would know of the partition.
func (p *Part) inUploadedMetadata() bool {
	if p.listedEpoch == 0 {
		p.listedEpoch = p.Shard.Ports.View().Epoch()
	}
	status := p.Shard.RemoteStatus()
	if !status.Pending {
		p.listedEpoch = min(p.listedEpoch, status.Uploaded)
	}
	return status.Uploaded >= p.listedEpoch
}
