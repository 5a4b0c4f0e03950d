package main

import (
	"errors"
	"log/slog"
	"strings"
	"syscall"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

func TestIdleBrokerNoticesAnUnreadableDrive(t *testing.T) {
	for _, c := range []struct {
		path string
		err  error
		want string
	}{
		{"meta/*", syscall.EIO, "the drive of the data directory cannot be read"},
		{"journal-id*", syscall.EIO, "the drive of the journal directory cannot be read"},
		{format.IdentityPath, syscall.EIO, ""}, // one bad sector
		{"meta/*", syscall.EMFILE, ""},
	} {
		files := mem.New()
		err := files.MakeDir(format.MetaDir)
		for _, name := range []string{format.IdentityPath, format.JournalIDPath} {
			err = errors.Join(err, format.WriteFile(files, name, []byte("id"), true),
				format.WriteFile(files, name+format.CopySuffix, []byte("id"), true))
		}
		if err != nil {
			t.Fatal(err)
		}
		var logged strings.Builder
		probe := &driveProbe{data: files, journal: files, log: slog.New(slog.NewTextHandler(&logged, nil))}
		samples := &shardSamples{node: &slowShards{requestsLeft: []int{0}}, clock: core.NewSystemClock(), drives: probe,
			placed: new(mail.ShardMap)}
		fault := files.Inject(&mem.Fault{Kind: core.DiskRead, Path: c.path, Err: c.err, Count: 2})
		probe.check()
		if failing := c.want != ""; fault.Hits() == 0 || probe.problem() != c.want ||
			samples.ShardSample().Store.ReadsFailing != failing || strings.Contains(logged.String(), "a disk read failed") != failing {
			t.Errorf("%+v: got the problem %q after %d faults; the log says %q", c, probe.problem(), fault.Hits(), &logged)
		}
		if probe.check(); probe.problem() != "" || samples.ShardSample().Store.ReadsFailing {
			t.Errorf("%+v: the problem %q remains after the drive has recovered", c, probe.problem())
		}
	}
}
