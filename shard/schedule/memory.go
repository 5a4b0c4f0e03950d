package schedule

import "github.com/pulsemq/pulsemq/shard/schedule/state"

// blockAccount is one engine's part of the blocks that its shard has in memory.
type blockAccount struct {
	*writer
	sets []*cursors // all that the engine uses now
	held blockCount
}

// fit counts the blocks after a step. While the shard has too many, each cursor keeps an equal
// part of the budget. Idle engines have a step every second, so they give way too.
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
