package replica

// A data directory that is known to be a copy may be an old snapshot. Its replicas start as suspects (rule 6),
// so an election that depends on one of them waits for the whole base. The wait is limited, because the
// directory may only have moved to a new disk, and the missing replica may never return (ADR 14).
//
// The file NODE_ORIGIN identifies a copy. It is separate from ORIGIN, because accepting a copy as a voter must not
// let it write to its original's bucket. A partition that was created after the snapshot is not protected, because
// its replica looks new.

// DistrustUntil makes the replicas that are recovered from now on suspect, until they have caught up or the
// given monotonic time has come. 0 has no effect.
func (r *Replicator) DistrustUntil(deadline int64) { r.distrustUntil = deadline }

// expireDistrust lets replicas count in elections if they were suspect only because of DistrustUntil.
func (r *Replicator) expireDistrust() {
	if r.distrustUntil == 0 || r.now < r.distrustUntil {
		return
	}
	r.distrustUntil = 0
	for i := range r.partitions {
		p := &r.partitions[i]
		if !p.Suspect || !p.distrusted || p.stored != nil && p.stored.log.Suspect() {
			continue
		}
		p.Suspect, p.catchUpTarget = false, 0
		if self := p.member(r.id); self != nil && p.IsOpening() {
			self.flags |= hasPromised
		}
		if c := p.leader.peer; c != nil && c.Node == p.Promise.Leader && p.logCopy == nil && !p.awaitsCopy() {
			p.leader.responseDue = true
		}
		r.markDirty(Slot(i), p)
	}
}
