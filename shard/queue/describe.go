package queue

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue/archive"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

const (
	// queueBlockersMax is how many of the oldest unsettled records DESCRIBE_QUEUE lists. If there
	// are more than that, queueDeadMin places in the list are reserved for records that have failed
	// permanently, and the others go to live records first.
	queueBlockersMax = 10
	queueDeadMin     = 5

	// deadRangesMax limits the ranges of dead records that it lists for a partition.
	deadRangesMax = archive.ListedRangesMax

	// queueRetryingMax limits the retrying jobs that it lists for a partition.
	queueRetryingMax = 100
)

// Describe responds with a group's state in one partition.
func (p *Partition) Describe(r *mail.Request) {
	m := p.shard
	q, err := p.existing(r.Body.(string))
	if err != nil {
		m.Reject(r, err)
		return
	}
	body := q.describe(r)
	m.Response = mail.Response{Kind: mail.ResponseQueue, Conn: r.Conn, ID: r.ID, Partition: r.Partition,
		LeaderEpoch: -1, Offset: -1, Timestamp: -1, Received: r.Received, Body: &body}
	m.Send(r.Reactor)
}

// AppendDescription appends a group's state, if the group has started in this partition.
func (p *Partition) AppendDescription(to []proto.QueuePartition, group string, r *mail.Request) []proto.QueuePartition {
	if q := p.byName[group]; q != nil && q.started() {
		return append(to, q.describe(r))
	}
	return to
}

// describe sums up the group's priority levels. Their windows cover overlapping offsets, so it
// reports the size of the fullest window, and counts the records beyond the windows only once.
func (q *queueGroup) describe(r *mail.Request) proto.QueuePartition {
	p, g := q.partition, q.stats()
	d := proto.QueuePartition{
		TopicID: p.Topic.ID, Partition: uint32(p.Number), LowOffset: math.MaxInt64,
		Leased:  uint64(g.Leased),
		Delayed: uint64(g.Delayed), Dying: uint64(g.DeadLetteringNow), Dead: uint64(g.DeadNow),
		WindowRecords: uint64(g.Records), KeyWaiting: uint64(g.KeyWaiting), Hold: q.holdReason(),
		Ready: uint64(g.Ready), HasReady: true,
		Blockers: q.blockers(g.DeadNow > q.spans().Jobs()),
		Retrying: q.oldest(window.RecordInfo.Retrying, int64(r.Offset),
			int(min(int64(r.RecordsMax), queueRetryingMax, g.Delayed))),
	}
	var ranges []window.DeadRange
	var unread int64
	for _, v := range q.levels {
		w, c := v.window, v.committedCounts()
		d.LowOffset, d.HighOffset = min(d.LowOffset, w.Oldest()), max(d.HighOffset, w.High())
		d.WindowRecordsMax = max(d.WindowRecordsMax, uint64(v.windowMax()))
		d.Available += uint64(c.Ready)
		d.Suspects += uint64(w.Suspects())
		unread = max(unread, int64(c.Unadmitted)+min(v.newRecords(), v.jobsAfterWindow()))
		ranges = w.AppendDeadRanges(ranges, 0, deadRangesMax)
	}
	d.Available += uint64(unread)
	for _, span := range q.spans() {
		d.LowOffset = min(d.LowOffset, span.Base)
	}
	d.LowOffset, d.HighOffset = p.reportable(d.LowOffset), p.reportable(d.HighOffset)
	d.HighWatermark = int64(p.LagEnd(core.Offset(d.HighOffset)))
	d.DeadPlaces = append(d.DeadPlaces, q.archived.Listed()...)
	for _, dead := range ranges {
		d.DeadPlaces = append(d.DeadPlaces,
			proto.QueuePlace{BaseOffset: dead.Base, NextOffset: dead.Next,
				Attempt: uint32(dead.Attempts), Reason: cmp.Or(errorText(dead.Text), dead.Reason.String())})
	}
	slices.SortFunc(d.DeadPlaces, byBaseOffset)
	d.DeadPlaces = d.DeadPlaces[:min(len(d.DeadPlaces), deadRangesMax)]
	return d
}

// blockers returns the oldest unsettled records in offset order. Dead records block nothing, so
// they are not allowed to crowd out the others.
func (q *queueGroup) blockers(deadInWindows bool) []proto.QueueBlocker {
	living := q.oldest(window.RecordInfo.IsLive, 0, queueBlockersMax)
	dead := archive.OldestJobs(archiveGroup{q}, queueBlockersMax)
	if deadInWindows { // otherwise the search would visit every waiting job
		dead = append(dead, q.oldest(window.RecordInfo.IsDead, 0, queueBlockersMax)...)
		slices.SortFunc(dead, byOffset)
	}
	dead = dead[:min(len(dead), max(queueDeadMin, queueBlockersMax-len(living)))]
	list := append(living[:min(len(living), queueBlockersMax-len(dead))], dead...)
	slices.SortFunc(list, byOffset)
	return list
}

func byBaseOffset(a, b proto.QueuePlace) int { return cmp.Compare(a.BaseOffset, b.BaseOffset) }

func byOffset(a, b proto.QueueBlocker) int { return cmp.Compare(a.Offset, b.Offset) }

// oldest returns up to limit unsettled records of a kind, starting at an offset.
func (q *queueGroup) oldest(which func(window.RecordInfo) bool, start int64,
	limit int) (list []proto.QueueBlocker) {
	for _, v := range q.levels {
		for from, n := max(start, 0), 0; n < limit; n++ {
			info, ok := v.window.Find(from, which)
			if !ok || info.Offset >= q.partition.reportable(v.window.High()) {
				break
			}
			list = append(list, q.blocker(&info))
			from = info.Offset + 1
		}
	}
	slices.SortStableFunc(list, byOffset)
	return list[:min(len(list), limit)]
}

func (q *queueGroup) blocker(info *window.RecordInfo) proto.QueueBlocker {
	m := q.shard()
	b := proto.QueueBlocker{Offset: info.Offset, Attempt: uint32(info.Attempts), UntilMs: -1,
		Reason: cmp.Or(errorText(info.Text), info.Reason.String())}
	switch info.State {
	case window.DeadLettering:
		b.State = proto.QueueRecordStateDying
	case window.Dead:
		b.State = proto.QueueRecordStateDead
	case window.Reserved:
		b.State = proto.QueueRecordStateLeased
		b.Reason = "acknowledged in a transaction that has not ended"
	case window.Delayed:
		b.State, b.UntilMs = proto.QueueRecordStateDelayed,
			m.WallMillis()+info.Delay-q.delayTime()
	default:
		b.State = proto.QueueRecordStateAvailable
	}
	if info.BackingOff {
		b.Reason = "the lease expired or the worker disconnected"
		b.UntilMs = (m.Wall + info.Lease - m.Now) / int64(time.Millisecond)
	}
	if info.Leased {
		b.State, b.UntilMs, b.MemberID = proto.QueueRecordStateLeased,
			(m.Wall+info.Lease-m.Now)/int64(time.Millisecond), cmp.Or(info.Member, q.holderOf(info.Holder))
	}
	return b
}

// holderOf returns the member ID for a holder ID.
func (q *queueGroup) holderOf(holder uint32) string {
	for _, list := range [][]*consumer{q.workers.consumers, q.workers.departed} {
		for _, s := range list {
			if s.holder == holder {
				return s.member
			}
		}
	}
	return ""
}
