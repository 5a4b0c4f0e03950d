package mirror

import (
	"errors"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestAnOffsetBelowTheLogStartIsCopiedAsItIs(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("t", 1)
	source.produce("t", 0, "a", "b", "c", "d")
	source.commit("lagging", "t", 1)
	_, err := source.admin.DeleteRecords(source.ctx, "t", 0, 3)
	must(t, err)
	m := runMirror(source, destination, Options{Groups: Select(nil, []string{"*"})})
	destination.awaitBounds("t", "3-4")
	m.stop()
	runMirror(source, destination, Options{}).awaitCheckpoint()
	if got, _ := destination.committed("lagging", "t"); got != 1 {
		t.Errorf("the group is at offset %d, want the source's offset 1", got)
	}
	if err := destination.admin.SeekGroup(destination.ctx, "other", "t", map[uint32]int64{0: 1}, false); !errors.Is(err, pulsemq.ErrOffsetOutOfRange) {
		t.Errorf("a reset to a deleted offset returned %v, want OFFSET_OUT_OF_RANGE", err)
	}
}
