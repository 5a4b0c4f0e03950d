package pulsemq

import (
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

func TestAPrincipalLosesAllItsRolesInOneBatch(t *testing.T) {
	var changes []AccessChange
	for i := range 3 * accessChangesMax { // three roles each, so a full batch would end within a principal
		changes = append(changes, AccessChange{Op: proto.AccessOpUnassign, Principal: fmt.Sprint("user:u", i/3), Role: fmt.Sprint("role:r", i%3)})
	}
	total := 0
	for _, batch := range SplitAccessChanges(changes) {
		if total += len(batch); len(batch)%3 != 0 || len(batch) > accessChangesMax {
			t.Errorf("got a batch of %d changes, want whole principals and at most %d", len(batch), accessChangesMax)
		}
	}
	if total != len(changes) {
		t.Errorf("the batches have %d changes, want %d", total, len(changes))
	}
}
