package mirror

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/admin/jobstate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestListingAnArchiveReadsOnlyWhatHasChanged(t *testing.T) {
	const jobs = 100
	s := startFixture(t, quickRetention)
	s.create("jobs", 1)
	s.produce("jobs", 0, slices.Repeat([]string{"dead" + strings.Repeat(".", 1000)}, jobs)...)
	s.work(jobs, byName)
	s.archiveAll(jobs)
	native := jobstate.Native(s.admin, "jobs", 0, processtest.Patience)
	state, err := native.Export(s.ctx, "workers")
	must(t, err)
	var a archive
	update := func() (bytes int) {
		p := jobstate.Partition{Call: func(ctx context.Context, request func(pulsemq.TopicID) proto.Message, response proto.Message) error {
			err := native.Call(ctx, request, response)
			bytes += response.Size()
			return err
		}}
		must(t, a.update(s.ctx, p, "workers", state))
		return bytes
	}
	if bytes := update(); len(a.jobs) != jobs || bytes > 50*jobs {
		t.Errorf("listed %d jobs in %d bytes, want %d without their messages", len(a.jobs), bytes, jobs)
	}
	for i := range 3 {
		offset := int64(3 + 10*i)
		_, err := s.admin.DiscardDead(s.ctx, "workers", "jobs", 0, offset, offset+1)
		must(t, err)
		if bytes := update(); bytes > 500 {
			t.Errorf("one discard took %d bytes, want no job to be listed again", bytes)
		}
		if _, listed := without(a.jobs)[offset]; listed || len(a.jobs) != jobs-1-i {
			t.Fatalf("got %v after discard %d, want all other jobs", a.jobs, i)
		}
	}
}

func TestStandbyGetsDeadJobsThatAreArchivedBeforeTheirMessagesAreCopied(t *testing.T) {
	source, destination := startFixture(t, quickRetention), startFixture(t)
	source.create("jobs", 1)
	source.produce("jobs", 0, "dead 0", "dead 1")
	source.work(2, byName)
	m := newMirror(source, destination, Options{})
	ctx, stop := context.WithCancel(source.ctx)
	defer m.goroutines.Wait()
	defer stop()
	m.mode = modeRun
	for range positionersMax { // keeps the partition from starting
		m.positioners <- struct{}{}
	}
	m.round(ctx, true)
	source.archiveAll(2)
	for range positionersMax {
		<-m.positioners
	}
	processtest.Eventually(t, func() bool { return m.reached(m.pending) })
	m.round(ctx, false) // writes the outdated checkpoint, and reads the next one
	m.round(ctx, false)
	destination.force()
	destination.wantEnded(2, destination.admin.RequeueDead)
	destination.wantRun("dead 0/1", "dead 1/1")
}
