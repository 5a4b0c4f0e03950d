package applications

import (
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// reportTimeout is how long a program may take to log a fault.
const reportTimeout = 15 * time.Second

// startWorking starts a process, and returns when it has finished one message.
func (t *trial) startWorking() *instance {
	i := t.start()
	t.send(keptPartition, 1, 1, nil, 0)
	t.settle()
	return i
}

// holdWork sends a batch, and returns when the program is working on the message in its middle.
func (t *trial) holdWork() *trap {
	work := newTrap()
	t.send(movedPartition, 5, 5, work, 2)
	t.awaitCaught(work)
	return work
}

func (t *trial) awaitCaught(trap *trap) {
	t.await(resumeTimeout, "the program to start on a message", trap.caught.Load)
}

// awaitHandover returns when both members of a consumer group have a partition.
func (t *trial) awaitHandover() {
	t.await(resumeTimeout, "the second process to get a partition", func() bool {
		members := t.broker.members(t.ctx)
		unsettled := func(m pulsemq.GroupMember) bool { return len(m.Partitions) != 1 || len(m.Leaving) > 0 }
		return t.program.is(queue) || len(members) == 2 && !slices.ContainsFunc(members, unsettled)
	})
}

func (t *trial) sendToAll() {
	for partition := range uint32(partitions) {
		t.send(partition, 2, 2, nil, 0)
	}
}

// sendUntilWorking sends messages until a program that starts at the latest one reads every partition.
func (t *trial) sendUntilWorking() {
	for partition := range uint32(partitions) {
		t.await(resumeTimeout, "the program to get a new message", func() bool {
			if t.ledger.find(func(m *message) bool { return m.id.partition == partition && m.finishes > 0 }) != nil {
				return true
			}
			t.send(partition, 1, 1, nil, 0)
			return false
		})
	}
}

// awaitFinished returns when all work is finished, or when the group has passed the unfinished work.
func (t *trial) awaitFinished() {
	t.await(resumeTimeout, "all work to be finished", func() bool { return t.unfinished() == nil || t.isSettled() })
}

// checkResumes checks that the earlier messages are finished, and then that new ones are. The new
// ones also give a program whose commit has failed a reason to commit again.
func (t *trial) checkResumes() {
	t.awaitFinished()
	t.sendToAll()
	t.settle()
}

func (t *trial) checkNoRepeats() {
	if twice := t.ledger.find(func(m *message) bool { return m.finishes > 1 }); twice != nil {
		t.ledger.violate(repeated, "the work on %s was done twice", summarize(twice))
	}
}

// checkReports checks that a process has printed more than the given number of lines.
func (t *trial) checkReports(i *instance, before int64, fault string) {
	if !t.waitFor(reportTimeout, func() bool { return i.reports.Load() > before }) && t.err == nil {
		t.ledger.violate(silent, "%s printed no warning or error, although %s", i, fault)
	}
}

// checkJobsKept checks that a queue group still has a job for each unfinished message.
func (t *trial) checkJobsKept() {
	if !t.program.is(queue) {
		return
	}
	t.do(func() error {
		kept, err := t.broker.unackedJobs(t.ctx)
		if unfinished := t.unfinished(); err == nil && kept < len(unfinished) {
			t.ledger.violate(lost, "the queue has %d jobs, but the work on %s is not finished", kept, summarize(unfinished))
		}
		return err
	})
}
