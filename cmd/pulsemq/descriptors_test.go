package main

import (
	"fmt"
	"io"
	"log/slog"
	"math"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/posix"
)

// However few descriptors there are, connections and segments together never get more than what is
// left.
func TestDescriptorsAreShared(t *testing.T) {
	for _, shards := range []int{1, 2, 16, 64} {
		c := core.Config{}
		c.Broker.Shards, c.Storage.JournalSize, c.Storage.JournalFileSize = shards, 512<<20, 64<<20
		c.Network.MaxConnections = 10_000
		rejected := 0
		for limit := 1; limit < 1<<21; limit += 1 + limit/20 {
			d, err := shareDescriptors(limit, &c)
			if err != nil {
				rejected = limit
				continue
			}
			used := descriptorsOwn + shards*(descriptorsOfShard+8+d.segmentFiles) + d.connections +
				d.operators - operatorsLeast
			if used > limit || d.segmentFiles < segmentFilesMin ||
				d.connections < connectionsLeast {
				t.Fatalf("%d shards share %d descriptors as %+v, which is %d", shards, limit, d,
					used)
			}
			at := c
			d.capConnections(&at, slog.New(slog.NewTextHandler(io.Discard, nil)))
			if at.Network.MaxConnections > d.connections ||
				at.Network.MaxConnections > c.Network.MaxConnections {
				t.Fatalf("%d connections of %d", at.Network.MaxConnections, d.connections)
			}
		}
		if most := 60 + 30*shards; rejected == 0 || rejected > most {
			t.Fatalf("%d shards: refused with %d descriptors; at most %d should be needed", shards,
				rejected, most)
		}
	}
}

func TestOpenSegmentsFollowTheDescriptorLimit(t *testing.T) {
	for _, want := range []struct{ limit, shards, filesLeast, filesMost int }{
		{65_536, 16, 1000, 1024}, // enough for 10,000 partitions, which are 625 per shard
		// The cache must not fill the disk driver's file table, or opening a file would fail.
		{1 << 20, 16, 8000, posix.DriverDefaults.FilesMax / 2},
		{math.MaxInt32, 1, 8000, posix.DriverDefaults.FilesMax / 2},
		{13_000, 1, 513, 1500}, // connections come first
	} {
		c := core.Config{}
		c.Broker.Shards, c.Storage.JournalSize, c.Storage.JournalFileSize = want.shards, 2<<30, 64<<20
		c.Network.MaxConnections = 10_000
		d, err := shareDescriptors(want.limit, &c)
		if err != nil || d.segmentFiles < want.filesLeast || d.segmentFiles > want.filesMost ||
			d.connections < c.Network.MaxConnections {
			t.Errorf("got %+v and error %v, want %+v and all connections", d, err, want)
		}
	}
}

func TestDescriptorErrorNamesTheLowestLimit(t *testing.T) {
	for shards, lowest := range map[int]int{1: 60, 16: 420} {
		c := core.Config{}
		c.Broker.Shards, c.Storage.JournalSize, c.Storage.JournalFileSize = shards, 256<<20, 64<<20
		if _, err := shareDescriptors(lowest, &c); err != nil {
			t.Fatal(err)
		}
		want := fmt.Sprintf("at least %d:", lowest)
		for limit := range lowest {
			if _, err := shareDescriptors(limit, &c); err == nil || !strings.Contains(err.Error(), want) {
				t.Fatalf("%d shards, limit %d: got %v, want %q", shards, limit, err, want)
			}
		}
	}
}
