package proxy

import (
	"fmt"
	"maps"
	"time"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
	"github.com/pulsemq/pulsemq/proto"
)

// traffic describes the frames of one command so far.
type traffic struct {
	requests, responseBytes int
	deferrable              int            // requests that the broker may hold
	last                    map[string]any // fields of the last request
}

func (l *link) countRequest(f *frame) {
	seen := l.seen[f.Command]
	seen.requests++
	if isDeferrable(f) {
		seen.deferrable++
	}
	seen.last = requestFields(f)
	if f.Command == proto.CommandPing {
		if !l.pinged.IsZero() {
			seen.last = map[string]any{"interval": time.Since(l.pinged).Milliseconds()}
			if l.leasing {
				l.workerKeepalive = time.Since(l.pinged)
			}
		}
		l.pinged = time.Now()
	}
	l.seen[f.Command] = seen
	switch f.Command {
	case proto.CommandFetch:
		l.requested += int64(decode[proto.FetchRequest](f).MaxBytes)
	case proto.CommandLease:
		l.leasing = true
		for _, added := range decode[proto.LeaseRequest](f).Add {
			l.receivedEnd = added.ReceivedEnd
		}
	case proto.CommandEndTransaction:
		l.names[decode[proto.EndTransactionRequest](f).Transaction.Name] = true
	case proto.CommandSettle:
		for _, r := range decode[proto.SettleRequest](f).Ranges {
			if r.Outcome == proto.SettlementRelease {
				l.released += r.NextOffset - r.BaseOffset
			}
		}
	}
}

func isDeferrable(f *frame) bool {
	return f.Command == proto.CommandSettle && decode[proto.SettleRequest](f).Deferrable ||
		f.Command == proto.CommandCommitOffset && decode[proto.CommitOffsetRequest](f).Deferrable
}

func (l *link) countResponse(f *frame) {
	seen := l.seen[f.Command]
	seen.responseBytes += len(f.payload)
	l.seen[f.Command] = seen
	more := false
	switch f.Command {
	case proto.CommandFetch:
		m := decode[proto.FetchResponse](f)
		l.records += countRecords(m.Batches)
		more = m.More
	case proto.CommandDeliver:
		l.records += countRecords(decode[proto.DeliverPush](f).Batches)
	}
	if !more {
		delete(l.fetching, f.RequestID)
	}
}

func countRecords(batches []byte) (count int) {
	for len(batches) > 0 {
		batch, rest, err := proto.NextBatch(batches)
		if err != nil {
			break
		}
		count += int(batch.Count())
		batches = rest
	}
	return count
}

// requestFields returns the fields of a request that scenarios can check. A change is guarded if it has a
// metadata epoch, so that the broker would reject it if it were delayed.
func requestFields(f *frame) map[string]any {
	switch f.Command {
	case proto.CommandProduce:
		// ParseBatch would reject the bit that marks a batch with attributes.
		if batch := proto.Batch(decode[proto.ProduceRequest](f).Batch); len(batch) >= proto.BatchHeaderBytes {
			return map[string]any{"codec": batch.Codec(), "base_sequence": batch.BaseSequence()}
		}
	case proto.CommandFetch:
		m := decode[proto.FetchRequest](f)
		return map[string]any{"max_wait_ms": m.MaxWaitMs, "max_bytes": m.MaxBytes, "last_epoch": m.LastEpoch}
	case proto.CommandJoinGroup:
		m := decode[proto.JoinGroupRequest](f)
		return map[string]any{"session_timeout_ms": m.SessionTimeoutMs, "rebalance_timeout_ms": m.RebalanceTimeoutMs}
	case proto.CommandHeartbeat:
		return map[string]any{"wait_ms": decode[proto.HeartbeatRequest](f).WaitMs}
	case proto.CommandInitTransaction:
		m := decode[proto.InitTransactionRequest](f)
		return map[string]any{"timeout_ms": m.TimeoutMs, "name_length": len(m.Name)}
	case proto.CommandAlterTopic:
		return map[string]any{"guarded": decode[proto.AlterTopicRequest](f).MetadataEpoch > 0}
	case proto.CommandDeleteTopic:
		return map[string]any{"guarded": decode[proto.DeleteTopicRequest](f).MetadataEpoch > 0}
	case proto.CommandAlterQueue:
		return map[string]any{"guarded": decode[proto.AlterQueueRequest](f).MetadataEpoch > 0}
	}
	return nil
}

// Seen reports the traffic of a command and the state of the connections. The bytes of FETCH include pushes.
func (p *Proxy) Seen(name string) (line.Fields, error) {
	command, err := commandNamed(name)
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.seen[command]
	if command == proto.CommandFetch {
		t.responseBytes += p.seen[proto.CommandDeliver].responseBytes
	}
	subscribed, fetching := 0, 0
	for l := range p.links {
		fetching += len(l.fetching)
		for _, s := range l.subscriptions.current {
			if s.active() {
				subscribed++
			}
		}
	}
	values := map[string]any{"requests": t.requests, "bytes": t.responseBytes, "pongs": p.pongs,
		"connections": len(p.links), "subscribed": subscribed, "fetching": fetching, "records": p.records,
		"requested": p.requested, "released": p.released, "names": len(p.names),
		"worker_keepalive": p.workerKeepalive.Milliseconds(), "deferrable": t.deferrable, "received_end": p.receivedEnd}
	maps.Copy(values, t.last)
	fields := line.Fields{}
	for name, value := range values {
		fields[name] = fmt.Sprint(value)
	}
	return fields, err
}

// Requests returns the number of requests so far, of all commands.
func (p *Proxy) Requests() (total int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.seen {
		total += t.requests
	}
	return total
}
