package offsetstate

import "github.com/pulsemq/pulsemq/shard/queue/window"

// Detach empties the table, and returns its contents for Attach. It takes no time for a group without a window.
func (t *Table) Detach(withWindows bool) *Table {
	detached := *t
	*t = Table{}
	detached.walked, detached.total = 0, window.Total{}
	if !withWindows {
		for _, p := range detached.windows {
			p.levels = nil
		}
		detached.windows, detached.overhead = nil, 0
	}
	return &detached
}

// Attach replaces the table with the result of Detach.
func (t *Table) Attach(detached *Table) {
	*t = *detached
	for w := range t.AllWindows {
		t.total.Add(w)
	}
}
