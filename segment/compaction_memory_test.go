package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core/memory"
)

func TestACompactionPassTakesAtMostHalfOfThePool(t *testing.T) {
	for poolBytes, want := range map[int]int64{0: 384 << 10, 20 << 20: 6 << 20, 1 << 30: compactMapBytesMax} {
		pool := memory.NewPool(memory.Plan{Pool: poolBytes})
		c, others := compactor{environment: new(environment)}, pool.Budget(memory.Slabs)
		c.options.CompactionMemory = pool.Budget(memory.Compaction)
		if got := c.reserveKeys(); got != want || others.Limit() != max(0, poolBytes-int(want)/2*3) {
			t.Errorf("a pool of %d bytes: the pass gets %d and leaves %d, want it to get %d", poolBytes, got, others.Limit(), want)
		}
	}
}
