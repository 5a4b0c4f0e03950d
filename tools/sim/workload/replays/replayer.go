package replays

import (
	"fmt"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// replayer replays a few letters in each round, as pulsectl does: it marks them in a transaction, sends
// those that were waiting, and commits. After any error, it starts over under a new name. Once the run is
// calm, it replays all letters and finishes.
type replayer struct {
	*client.Client
	run    *Run
	number int
	lives  int

	transaction *proto.TransactionRef // nil before INIT_TRANSACTION
	coordinator *client.Conn
	busy        bool
	finished    bool
}

func (r *Run) startReplayer(number int) {
	k := &replayer{Client: r.NewClient("replayer"), run: r, number: number}
	r.running++
	r.Every(world.Pick[int64](r.World, 30e6, 100e6), func() bool {
		switch {
		case k.finished:
			r.running--
			return false
		case k.busy:
		case k.transaction == nil:
			k.begin()
		case r.letters.End > 0 || r.Calm && r.pending == 0:
			k.round()
		}
		return true
	})
}

// call sends a request, and continues only if it succeeds.
func (k *replayer) call(p *client.Conn, request proto.Message, then func(proto.Message)) {
	if k.busy = true; p == nil || !p.HasRoom(request.Size()+64) {
		k.startOver()
		return
	}
	p.Request(request, func(m proto.Message, e *proto.Error) {
		if m != nil {
			then(m)
			return
		}
		if e != nil {
			k.run.letters.LastError = e
		}
		k.Refresh(k.run.letters.Topic.Name)
		k.startOver()
	})
}

// startOver gives up the transaction. It ends when its connection closes, or else at its timeout.
func (k *replayer) startOver() {
	p, open := k.coordinator, k.transaction != nil
	if k.transaction, k.busy = nil, false; open && (k.Healed || k.Chance(2)) {
		k.After(0, p.Abandon)
	}
}

func (k *replayer) begin() {
	k.lives++
	name := fmt.Sprint("replay-", k.number, "-", k.lives)
	node := world.Pick(k.World, k.Nodes...)
	if _, leader := client.TransactionCoordinator(name, false).In(k.NewestView()); leader != 0 {
		node = k.Nodes[leader-1]
	}
	k.coordinator = k.ConnTo(node)
	k.call(k.coordinator, &proto.InitTransactionRequest{Name: name, TimeoutMs: 1000}, func(m proto.Message) {
		response := m.(*proto.InitTransactionResponse)
		k.busy, k.transaction = false, &proto.TransactionRef{Name: name, ProducerID: response.ProducerID,
			ProducerEpoch: response.ProducerEpoch}
	})
}

func (k *replayer) round() {
	r, last := k.run, k.Calm && k.run.pending == 0
	if k.finished = r.letters.End == 0; k.finished {
		return
	}
	if k.LeaderOf(r.letters) == nil || k.LeaderOf(r.destination) == nil {
		return
	}
	request := r.mark(1+k.Random.Int64N(5), proto.DeadLetterStateReplayed)
	wanted := &request.Ranges[0]
	if request.Transaction = k.transaction; last {
		wanted.BaseOffset, wanted.NextOffset = 0, r.letters.End
	}
	k.call(k.LeaderOf(r.letters), request, func(m proto.Message) {
		var offsets []int64
		for _, marked := range m.(*proto.MarkDeadLettersResponse).Marked {
			for offset := marked.BaseOffset; offset < marked.NextOffset; offset++ {
				offsets = append(offsets, offset)
			}
		}
		if int64(len(offsets)) < wanted.NextOffset-wanted.BaseOffset {
			k.Count(eventSkipped)
		}
		if len(offsets) == 0 {
			k.busy, k.finished = false, last
		} else if !k.crashes() {
			k.send(offsets)
		}
	})
}

// crashes sometimes abandons the round.
func (k *replayer) crashes() bool {
	crash := !k.Healed && k.Chance(12)
	if crash {
		k.Count(eventAbandoned)
		k.startOver()
	}
	return crash
}

func (k *replayer) send(offsets []int64) {
	to, batch := k.run.destination, k.run.batch(offsets)
	batch.SetProducer(k.transaction.ProducerID, k.transaction.ProducerEpoch, 0)
	to.Skippable += int64(len(offsets))
	k.call(k.LeaderOf(to), &proto.ProduceRequest{TopicID: to.Topic.ID, LeaderEpoch: -1, Acks: proto.AcksDurable,
		Batch: batch, Transaction: k.transaction}, func(proto.Message) {
		if !k.crashes() {
			k.commit(offsets)
		}
	})
}

func (k *replayer) commit(offsets []int64) {
	k.call(k.coordinator, &proto.EndTransactionRequest{Transaction: *k.transaction, Commit: true}, func(m proto.Message) {
		k.Count(eventCommit)
		for _, offset := range offsets {
			k.run.confirm(offset, proto.DeadLetterStateReplayed)
		}
		next := m.(*proto.EndTransactionResponse)
		k.busy, k.transaction = false, &proto.TransactionRef{Name: k.transaction.Name, ProducerID: next.ProducerID,
			ProducerEpoch: next.ProducerEpoch}
	})
}
