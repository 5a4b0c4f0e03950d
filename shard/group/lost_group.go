package group

import "github.com/pulsemq/pulsemq/ring/mail"

// fetchForLostGroup serves an offset fetch for a group that the coordinator may have lost with its log, for example in
// a restore from the bucket. The partitions may still have that group's offsets. It returns false for any other request.
func (c *Coordinator) fetchForLostGroup(r *mail.Request, b *mail.GroupOffsets, name string) bool {
	if b.Op != mail.OffsetsFetch && b.Op != mail.OffsetsFetchAll || c.ByName[name] != nil || c.epochFloor < epochsPerEra {
		return false
	}
	unknown := &groupState{Group: &Group{Name: name}, coordinator: c} // it is not stored: a fetch creates no group
	call := &offsetsCall{shard: c.shard(), request: *r, group: name, body: b, state: unknown}
	c.reply(r, nil, call, nil)
	return true
}
