package group_test

import (
	"testing"

	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestOnlyKafkaClientsReadANegativeCommit(t *testing.T) {
	n := newKafkaNode(t, 2)
	check := func(want int64) {
		t.Helper()
		shardtest.PowerLoss(n.Node)
		all := n.fetchStable(mail.OffsetsFetchAll)().Offsets
		expect(t, "listed offsets", len(all), 1)
		expect(t, "listed offset", all[0].Offset, want)
		expect(t, "fetched offset", n.fetchStable(mail.OffsetsFetch)().Offsets[0].Offset, want)
		expect(t, "native offset", n.committed(), -1)
	}
	n.offsets(mail.OffsetsCommit, "", -1, -3)
	check(-3)
	p := n.NewKafkaTransactionalProducer("p")
	n.mustCommitIn(p, "", -1, -2)
	p.Commit()
	check(-2)
	n.offsets(mail.OffsetsDelete, "", -1, -1)
	expect(t, "offsets after the deletion", len(n.fetchStable(mail.OffsetsFetchAll)().Offsets), 0)
}
