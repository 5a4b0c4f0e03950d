package replica

import "testing"

// The periodic check skips an idle partition, and the idle time does not count as follower lag.
func TestIdlePartitionIsNotPolled(t *testing.T) {
	d, _ := withLearner()
	leader, log := d.replicators[0], d.logs[0][0]
	for range 6 * ticksPerCheck {
		d.tick(0)
	}
	for i, r := range d.replicators {
		if !r.idle[0] {
			t.Errorf("node %d still looks at it", i+1)
		}
	}
	d.logs[2][0].lost = 1
	log.append(5)
	d.write(1, 0, testFrame(17, log.last, "record"))
	d.settle()
	replicated := &Replicated{replicator: leader}
	if !replicated.InSync(3) {
		t.Error("a follower is out of sync with the first entry that it lacks")
	}
	for range 5 * ticksPerCheck {
		d.tick(0)
	}
	if replicated.InSync(3) {
		t.Error("a follower that has fallen behind since is still in sync")
	}
}
