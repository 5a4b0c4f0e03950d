package read

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/lookup"
	"github.com/pulsemq/pulsemq/shard/port"
)

// offsetLookup is an offset lookup by time. It searches the local log, and then the bucket.
type offsetLookup struct {
	port.RequestTimeout
	partition *Partition
}

// ListOffset looks up one offset. Earliest and latest are in memory, but times need a read.
func (p *Partition) ListOffset(r *mail.Request) *proto.Error {
	m := p.Shard
	switch r.Lookup {
	case mail.LookupEarliest:
		respondToLookup(p, r, p.Replica.LogStartOffset(), -1)
	case mail.LookupEarliestLocal:
		respondToLookup(p, r, max(p.Replica.LogStartOffset(), p.OffloadedEnd()), -1)
	case mail.LookupLatestTiered:
		respondToLookup(p, r, latestTiered(p), -1)
	case mail.LookupLatest:
		respondToLookup(p, r, p.ReadEnd(r.Uncommitted), -1)
	case mail.LookupEpochEnd:
		respondWithEpochEnd(p, r)
	case mail.LookupAppendTime:
		return p.searchAppendTime(r)
	case mail.LookupTime, mail.LookupMaxTimestamp:
		if p.shard.lookups >= lookupsMax {
			return errOverloadedLookup
		}
		p.shard.lookups++
		l := &offsetLookup{partition: p}
		m.StartTimeout(&l.RequestTimeout, r)
		switch {
		case r.Lookup == mail.LookupTime:
			p.Replica.LookupTime(r.Timestamp, l)
		case p.Transactions != nil && !r.Uncommitted:
			p.Replica.LookupMaxCommitted(p.StableOffset(), p.Transactions.Aborted(), l)
		default:
			p.Replica.LookupMaxTimestamp(l)
		}
	default:
		return proto.CodeInvalidRequest.Errorf("invalid offset kind %d: must be 0 (earliest) to 3 (max timestamp)",
			r.Lookup)
	}
	return nil
}

// latestTiered returns the last offset that has been uploaded, or -1 if the bucket has no records.
func latestTiered(p *Partition) core.Offset {
	if m := p.Manifest; m != nil && len(m.Entries.From(p.Replica.LogStartOffset())) > 0 {
		return m.Next - 1
	}
	return -1
}

// LookupDone handles the store's result. A lookup that waits for the bucket no longer counts as
// pending, so that it doesn't keep local ones out.
func (l *offsetLookup) LookupDone(found segment.Lookup, err error) {
	p, r := l.partition, &l.Request
	p.shard.lookups--
	if err != nil || p.Retired || !p.Offloaded(p.Replica.LogStartOffset()) {
		l.ColdLookupDone(found, err)
		return
	}
	p.Shard.Cold.Lookup(p.Partition, lookup.Query{Timestamp: r.Timestamp, Max: r.Lookup == mail.LookupMaxTimestamp}, found, l)
}

// ColdLookupDone sends the response. A record that the client can't read yet counts as not found.
func (l *offsetLookup) ColdLookupDone(found segment.Lookup, err error) {
	p, r := l.partition, &l.Request
	m := p.Shard
	switch {
	case !l.Stop():
	case p.Retired:
		m.Reject(r, p.RetiredErr)
	case err != nil:
		m.Reject(r, port.StorageError(err))
	case found.Offset < 0 || found.Offset >= p.ReadEnd(r.Uncommitted):
		respondToLookup(p, r, -1, -1)
	default:
		respondToLookup(p, r, found.Offset, found.Timestamp)
	}
}

// respondToLookup responds with an offset and its record's timestamp and leader epoch. If the record
// does not exist yet, the epoch is the current one.
func respondToLookup(p *Partition, r *mail.Request, offset core.Offset, timestamp int64) {
	a := p.NewResponse(mail.ResponseListOffset, r.Conn, r.ID, r.Received)
	if a.Offset, a.Timestamp, a.LeaderEpoch = offset, timestamp, -1; offset >= 0 {
		a.LeaderEpoch = epochAt(p.Partition, offset)
	}
	p.Shard.Send(r.Reactor)
}

// respondWithEpochEnd responds with an epoch's end offset: -1 for a future epoch, and the log start
// for an epoch that is older than the log.
func respondWithEpochEnd(p *Partition, r *mail.Request) {
	epoch, end := r.LastEpoch, p.Replica.LogEndOffset()
	if epoch < 0 || epoch > p.LeaderEpoch() {
		epoch, end = -1, -1
	} else if term, next, ok := p.Replica.Epochs().End(core.Term(epoch), end); ok {
		epoch, end = core.LeaderEpoch(term), next
	} else if epoch < p.LeaderEpoch() {
		end = p.Replica.LogStartOffset()
	}
	p.Shard.Response = mail.Response{Kind: mail.ResponseListOffset, Conn: r.Conn, ID: r.ID,
		Partition:   p.ID,
		LeaderEpoch: epoch, Offset: end, Timestamp: -1, Received: r.Received}
	p.Shard.Send(r.Reactor)
}

// epochAt is the leader epoch of the record at an offset.
func epochAt(p *port.Partition, offset core.Offset) core.LeaderEpoch {
	if term, ok := p.Replica.Epochs().TermAt(offset); ok && offset < p.Replica.LogEndOffset() {
		return core.LeaderEpoch(term)
	}
	return p.LeaderEpoch()
}
