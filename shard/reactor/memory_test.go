package reactor

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datafolder"
)

func TestShardsGetTheirBudgetsOnTheHeap(t *testing.T) {
	c := testConfig(2, 1, func(c *core.Config) { c.Memory.Limit = 8 * core.GiB })
	plan := core.PlanMemory(c)
	pool := core.NewMemoryPool(plan.Pool)
	n := &Node{budget: planBudget(c), dataDir: new(datafolder.Dir),
		options: Options{Config: c, Memory: pool,
			DecompressBudget: core.NewDecompressBudget(plan.Inspection, pool)}}
	for id := range core.ShardID(2) {
		o := n.machineOptions(id)
		if o.DecompressBudget != n.options.DecompressBudget ||
			o.ScheduleMemoryBytes != int64(plan.Scheduled) {
			t.Errorf("shard %d has no budget for decompression or for scheduled messages", id)
		}
		o.IDLoan.Use(int(o.MemoryBytes))
	}
	requests := pool.Loan(0)
	if free := requests.Limit(); free < plan.Pool/5 || free > plan.Pool/4 {
		t.Errorf("message IDs leave %d bytes of the pool's %d, want about a quarter", free, plan.Pool)
	}
}
