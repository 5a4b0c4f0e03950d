package progress

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
)

// This file is a data partition's side of offsets in transactions.

// hasStagedOffset reports whether an open transaction may still change the group's offset.
func (cs *Log) hasStagedOffset(group string) bool {
	return cs.hasIntents(group) && cs.Table.Window(group) == nil
}

// stageCommit handles a native client's commit in a transaction.
func (cs *Log) stageCommit(r mail.Request, e offsetstate.Entry) {
	transaction, pending := r.Body.(*mail.CommittedOffset).Transaction, new(port.RequestTimeout)
	e.Intent.Producer, e.Number = transaction.Producer, -1
	cs.shard.StartTimeout(pending, &r)
	cs.stageOffset(transaction.ID, &e, func(err *proto.Error) {
		if pending.Finish(err) {
			cs.respond(&pending.Request, e.Group, nil)
		}
	})
}

// StageOffset handles a Kafka client's commit in a transaction, on behalf of the group's coordinator.
func (cs *Log) StageOffset(r *mail.Message) {
	from, requestID := r.From, r.RequestID
	transactionalID, e, ok := parseStageOffset(r.Body)
	respond := func(err *proto.Error) {
		var response mail.Message
		if err != nil {
			response.Code = err.Code
		} else {
			response.Body = cs.reportStaged(&e)
		}
		cs.shard.RespondToRPC(from, requestID, response)
	}
	if !ok {
		respond(&proto.Error{Code: proto.CodeMalformedRequest})
		return
	}
	e.Time = cs.shard.StampMillis()
	if cs.Table.Window(e.Group) != nil {
		respond(&proto.Error{Code: proto.CodeGroupKindMismatch})
		return
	}
	cs.stageOffset(transactionalID, &e, respond)
}

// stageOffset stages a commit or a seek, unless it is stale or a retry.
func (cs *Log) stageOffset(transactionalID string, e *offsetstate.Entry, respond func(*proto.Error)) {
	known, _ := cs.Table.Get(e.Group)
	original, overtaken := cs.findOriginal(e)
	fresh, retried := e, []*offsetstate.Entry(nil)
	var err *proto.Error
	switch {
	case known.Superseded(e) || overtaken:
		err = StaleOwner(e.Group, cs.Partition, e.Epoch, known.Owner)
	case original != nil:
		fresh, retried = nil, []*offsetstate.Entry{original}
		original.RetryEpoch = max(original.RetryEpoch, e.Epoch)
	case cs.ChangeWaits(e.Group), cs.resets[e.Group] > 0:
		err = proto.CodeStaleEpoch.Errorf("group %s, partition %d of topic %s: another consumer is taking over the partition, or its offset is being reset; nothing was changed",
			core.Quote(e.Group), cs.Number, cs.Topic.Name)
	}
	if err == nil {
		err = cs.AdmitIntent(fresh)
	}
	if err != nil {
		respond(err)
		return
	}
	cs.Stage(transactionalID, fresh, retried, respond)
}

// findOriginal checks whether e is a retry of an offset commit that its transaction has already staged.
// It returns that staged commit, or nil.
//
// A Kafka client's retry has a higher epoch than the original, and is merged into the original. That
// is correct only if no other commit has an epoch between the two. If e is such a commit and arrives
// after the retry, overtaken is true, and the caller must reject e.
func (cs *Log) findOriginal(e *offsetstate.Entry) (original *offsetstate.Entry, overtaken bool) {
	for in := range cs.Intents(e.Group) {
		switch {
		case in.Intent.Producer != e.Intent.Producer || in.Number != e.Number || in.Kind != e.Kind:
		case in.Offset != e.Offset || in.LastEpoch != e.LastEpoch || in.Metadata != e.Metadata:
			overtaken = overtaken || e.Kind == offsetstate.Seek && in.Epoch < e.Epoch && e.Epoch < in.RetryEpoch
		case in.Epoch == e.Epoch:
			return in, false
		case e.Kind == offsetstate.Seek && in.Epoch < e.Epoch:
			original = in
		}
	}
	if original != nil && cs.hasNewerOwner(e.Group, original.Epoch) {
		original = nil
	}
	return original, overtaken
}

// delayTakeover handles a request for ownership once the group has no staged offset. The current
// owner waits too, because it repeats the request to learn where its last transaction ended.
func (cs *Log) delayTakeover(r mail.Request, newOwner bool) {
	group := r.Body.(*mail.CommittedOffset).Group
	cs.wait(&intentWait{group: group, takeover: newOwner,
		blocked: func() bool { return cs.hasStagedOffset(group) }, proceed: cs.resume(r)})
}

// resume returns the function that handles a request after its wait.
func (cs *Log) resume(r mail.Request) func(*proto.Error) {
	return func(err *proto.Error) {
		if err != nil {
			cs.shard.Reject(&r, err)
		} else {
			cs.Receive(r)
		}
	}
}

// delayGetOffset responds with the committed offset once the group has no staged offset. It ignores
// a resent request that is already waiting.
func (cs *Log) delayGetOffset(r mail.Message) {
	if cs.isWaiting(&r) {
		return
	}
	cs.wait(&intentWait{group: r.Group, rpc: &r,
		blocked: func() bool { return cs.hasStagedOffset(r.Group) },
		proceed: func(err *proto.Error) {
			switch err {
			case nil:
				cs.GetOffset(&r)
			case errIntentsOpen:
				cs.shard.RespondToRPC(r.From, r.RequestID, mail.Message{Code: proto.CodeTransactionBusy})
			default:
				cs.shard.RespondToRPC(r.From, r.RequestID, mail.Message{Code: err.Code})
			}
		}})
}

// AppendStageOffset encodes the body of mail.MessageStageOffset:
//
//	transactional ID: length uvarint, bytes | the payload of an offset frame with one staged seek
func AppendStageOffset(transactionalID string, e *offsetstate.Entry) []byte {
	b := append(binary.AppendUvarint(nil, uint64(len(transactionalID))), transactionalID...)
	return e.Append(offsetstate.AppendHeader(b))
}

func parseStageOffset(body []byte) (transactionalID string, e offsetstate.Entry, ok bool) {
	n, width := binary.Uvarint(body)
	if width <= 0 || n > uint64(len(body)-width) {
		return "", e, false
	}
	id, payload, entries := body[width:][:n], body[width:][n:], 0
	ok = new(offsetstate.Table).Parse(payload, func(parsed *offsetstate.Entry) error {
		e, entries = *parsed, entries+1
		return nil
	}) == nil
	return string(id), e, ok && entries == 1 && e.Staged() && e.Kind == offsetstate.Seek &&
		len(id) <= core.TransactionalIDBytesMax && core.GroupNameProblem(e.Group) == "" &&
		len(e.Metadata) <= core.KafkaMetadataBytesMax
}
