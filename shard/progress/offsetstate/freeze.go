package offsetstate

// FreezeQueues returns a function that appends what AppendQueues would append now. Any thread may
// call that function.
func (t *Table) FreezeQueues() func([]byte) []byte {
	frozen := &Table{byGroup: make(map[string]*groupEntry, len(t.windows))}
	for _, p := range t.windows {
		frozen.byGroup[p.group] = &groupEntry{group: p.group}
	}
	frozen.CloneQueues(t)
	return frozen.AppendQueues
}
