package coordinator

import (
	"math"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// pageIDsMax limits a page of IDs, and is also the default.
const pageIDsMax = 1000

func (c *Coordinator) describe(k *call) {
	id := c.byName[k.ID]
	if id == nil {
		k.respond(errUnknownID(k.ID))
		return
	}
	partitions := id.partitions()
	info := c.info(id, len(partitions))
	info.Partitions = nameAll(partitions, k.View)
	k.result.Transactions = []proto.TransactionInfo{info}
	k.respond(nil)
}

func (c *Coordinator) list(k *call) {
	if k.Watch != nil {
		k.result.Transactions = c.watch(k.Watch, k.View)
	} else {
		k.result = c.page(k.TransactionCommand)
	}
	k.respond(nil)
}

// page returns the IDs that follow the one in a list command.
func (c *Coordinator) page(k *mail.TransactionCommand) (result mail.TransactionResult) {
	pageMax := pageIDsMax
	if k.PageMax > 0 {
		pageMax = min(k.PageMax, pageIDsMax)
	}
	at, found := c.search(k.ID)
	if found {
		at++
	}
	page := &result.Transactions
	for _, id := range c.sorted[at:] {
		if k.OpenOnly && id.idle() || k.Visible != nil && !k.Visible(id.name) {
			continue
		}
		if result.More = len(*page) == pageMax; result.More {
			break
		}
		info := c.info(id, len(id.partitions()))
		if k.IdleAges && info.AgeMs < 0 {
			info.AgeMs = max(0, time.Duration(c.shard.Age(id.usedAt)).Milliseconds())
		}
		*page = append(*page, info)
	}
	return result
}

func (c *Coordinator) info(id *identity, partitions int) proto.TransactionInfo {
	info := proto.TransactionInfo{TransactionalID: id.name, State: id.stateForOperators(),
		ProducerID: int64(id.producer.ID), ProducerEpoch: id.producer.Epoch, Client: id.client,
		TimeoutMs: uint32(min(id.timeout.Milliseconds(), math.MaxUint32)), AgeMs: -1,
		PartitionCount: uint32(partitions)}
	if id.producer.ID == 0 {
		info.ProducerID, info.ProducerEpoch = -1, -1
	}
	for t := range id.transactions {
		info.AgeMs = max(info.AgeMs, 0, time.Duration(c.shard.Age(t.startedAt)).Milliseconds())
	}
	return info
}

func (id *identity) stateForOperators() proto.TransactionState {
	switch n := len(id.unfinished); {
	case id.open != nil:
		return proto.TransactionStateOpen
	case n > 0 && id.unfinished[n-1].ending == committed:
		return proto.TransactionStateCommitting
	case n > 0:
		return proto.TransactionStateAborting
	case id.last.ending == notEnded:
		return proto.TransactionStateEmpty
	case id.last.ending == committed:
		return proto.TransactionStateCommitted
	}
	return proto.TransactionStateAborted
}

// partitions returns the partitions in which the ID has an open or unfinished transaction, without
// their names.
func (id *identity) partitions() map[core.PartitionID]proto.TransactionPartition {
	found := make(map[core.PartitionID]proto.TransactionPartition)
	for t := range id.transactions {
		for _, i := range t.intents {
			if t.ending != notEnded && t.markers[i.partition] == 0 {
				continue
			}
			p, seen := found[i.partition]
			if !seen || p.FirstOffset < 0 || i.first >= 0 && int64(i.first) < p.FirstOffset {
				p.FirstOffset = int64(i.first)
			}
			p.Offsets = p.Offsets || i.kind == core.IntentOffset
			p.Jobs = p.Jobs || i.kind == core.IntentJobs
			found[i.partition] = p
		}
		for partition := range t.added {
			if _, seen := found[partition]; !seen {
				found[partition] = proto.TransactionPartition{FirstOffset: -1}
			}
		}
	}
	return found
}

// nameAll lists partitions in the order of their names. It leaves out the deleted ones.
func nameAll(partitions map[core.PartitionID]proto.TransactionPartition,
	view core.View) (named []proto.TransactionPartition) {
	if len(partitions) == 0 {
		return nil
	}
	view.TopicsAfter("", func(topic *core.Topic) bool {
		for number := range topic.Partitions {
			if p, ok := partitions[topic.Partitions[number].ID]; ok {
				p.Topic, p.Partition = topic.Name, uint32(number)
				named = append(named, p)
			}
		}
		return len(named) < len(partitions)
	})
	return named
}
