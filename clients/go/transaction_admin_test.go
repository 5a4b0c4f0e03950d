package pulsemq

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

func TestPartialAdminListsTheTransactionsOfAvailableCoordinators(t *testing.T) {
	c := fake(t, 3)
	c.Create(proto.TransactionsTopic, 5)
	c.Node(2).Stop()
	a := connect(t, c).Admin().Partial()
	var ids []string
	for found, err := range a.ListTransactions(within(t), true) {
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, found.ID)
	}
	if want := []string{"0-a", "0-b", "2-a", "2-b", "3-a", "3-b"}; !slices.Equal(ids, want) {
		t.Errorf("got the IDs %v, want %v", ids, want)
	}
	if err := a.Missing(); !errors.Is(err, ErrPartial) || !strings.Contains(err.Error(), "partitions [1 4] of") {
		t.Errorf("Missing returned %v, want the two partitions that node 2 leads", err)
	}
}
