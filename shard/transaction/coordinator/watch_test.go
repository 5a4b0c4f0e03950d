package coordinator_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

func TestAWatchReportsWhereTheUndecidedTransactionsBegin(t *testing.T) {
	w := newWorld(t, "app")
	watch := func(token int64, finish bool) []proto.TransactionInfo {
		return w.ok(command{Op: mail.TransactionList, Watch: &proto.ProducerWatch{ProducerID: int64(w.producer.ID),
			ProducerEpoch: w.producer.Epoch, Token: token, Finish: finish}}).Transactions
	}
	write := func(runs ...mail.Join) {
		w.ok(w.add(1, w.a, w.b))
		w.join(mail.JoinGranted, runs...)
	}
	write(w.run(w.a, 10), w.run(w.b, 11))
	w.ok(w.endOld(1, true))
	write(w.run(w.a, 20))
	watch(1, false)
	w.ok(w.endOld(1, true))
	watch(2, false)
	write(w.run(w.a, 30), w.run(w.b, 31))
	for token, inA := range map[int64]int64{1: 20, 2: 30} {
		if got := watch(token, true)[0].Partitions; len(got) != 2 || got[0].FirstOffset != inA || got[1].FirstOffset != 31 {
			t.Errorf("watch %d has %+v, want the offsets %d and 31", token, got, inA)
		}
	}

	watch(3, false)
	w.crash()
	if got := watch(3, true); got != nil {
		t.Errorf("a lost watch has the result %+v", got)
	}
	w.producer.Epoch++
	if got := watch(4, false); got != nil {
		t.Errorf("an epoch that is not in use has the watch %+v", got)
	}
}
