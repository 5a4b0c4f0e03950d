package main

import (
	"bytes"
	"errors"
	"path"
	"syscall"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

func TestMetadataWithAnUnreadableStateFileIsNotQuarantined(t *testing.T) {
	withRepairScene(t, 3, func(s *repairScene) {
		s.produce(1)
		n := s.replicas()[1]
		s.Sleep(80e9) // an idle metadata log moves from the journal to a segment
		s.stop(n)
		names, err := fault.MetadataFiles(n.Files, ".")
		s.must(err)
		for _, name := range names { // the log that replaces this one needs a state file
			if path.Ext(name) == format.LogExtension {
				s.must(fault.Overwrite(n.Files, name, 0, bytes.Repeat([]byte{0xff}, format.FileHeaderBytes+core.DiskAlignment)...))
			}
		}
		n.Corrupted = true
		s.start(n)
		s.Sleep(80e9)
		s.stop(n)

		failing := true
		s.Plan.DiskFaults = true
		n.Rules = []*mem.Fault{{Kind: core.DiskRead, Path: format.PartitionDir(core.TopicID{}, 0) + "/*" + format.StateExtension, Count: -1}}
		s.OnStart = append(s.OnStart, func(started *world.Node, _ *loop.StepOptions) {
			if started == n && failing {
				n.Files.Inject(n.Rules[0])
			}
		})
		n.KeptDown = false
		if s.Sleep(2e9); !errors.Is(n.StartErr, syscall.EIO) {
			t.Errorf("startup returned %v, want the read error", n.StartErr)
		}
		failing = false
		s.Heal()
		s.start(n)
		s.expectAll()
		if got := s.count("quarantined the files of a log"); got != 1 {
			t.Errorf("the metadata was quarantined %d times, want only for its corruption", got)
		}
	})
}
