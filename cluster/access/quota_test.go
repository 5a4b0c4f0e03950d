package access

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

func TestAnOlderClientKeepsTheQuotaOnTransactionalIDs(t *testing.T) {
	p := Empty
	apply := func(want proto.AccessQuota, changes ...proto.AccessChange) {
		t.Helper()
		var err *proto.Error
		if p, err = p.Apply(&Alteration{Changes: changes}); err != nil {
			t.Fatal(err)
		}
		if got := p.QuotaOf("cert:app", new(Permissions)); got != want {
			t.Fatalf("the quota is %+v, want %+v", got, want)
		}
	}
	first := proto.AccessQuota{Groups: 1, TransactionalIDs: 160}
	apply(first, QuotaChanges(Default, proto.AccessQuota{}, first)...)
	second := proto.AccessQuota{Groups: 2, TransactionalIDs: 160}
	apply(second, proto.AccessChange{Op: proto.AccessOpSetQuota, Principal: Default, Quota: &proto.AccessQuota{Groups: 2}})
	third := proto.AccessQuota{Groups: 2}
	apply(third, QuotaChanges(Default, second, third)...)
}
