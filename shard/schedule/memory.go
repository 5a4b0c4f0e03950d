package schedule

import "github.com/pulsemq/pulsemq/shard/schedule/state"

// blockAccount tracks one engine's share of the blocks that its shard has in memory.
type blockAccount struct {
	*writer
	sets []*cursors // all cursor sets that the engine is using
	held blockCount
}

// fit recounts block memory after a step. If the shard is over budget, each cursor shrinks to an
// equal share of the budget. Idle engines run a step every second, so they release memory too.
func (a *blockAccount) fit() {
	a.count()
	all := a.shared.blocks
	if all.bytes <= a.budgetBytes() {
		return
	}
	for _, set := range a.sets {
		awaited := set.lowest(state.End)
		for _, c := range set.list {
			c.shrink(a.budgetBytes()/all.cursors, c == awaited)
		}
	}
	a.count()
}

func (a *blockAccount) count() {
	var now blockCount
	for _, set := range a.sets {
		for _, c := range set.list {
			now.cursors, now.bytes = now.cursors+1, now.bytes+c.bytes()
		}
	}
	a.shared.blocks.cursors += now.cursors - a.held.cursors
	a.shared.blocks.bytes += now.bytes - a.held.bytes
	a.held = now
}

func (a *blockAccount) end() {
	a.sets = nil
	a.count()
}
