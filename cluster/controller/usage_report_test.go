package controller

import (
	"reflect"
	"testing"

	"github.com/pulsemq/pulsemq/cluster"
)

func TestUsageSurvivesItsEncoding(t *testing.T) {
	want := &cluster.ShardUsage{DirectoryID: [16]byte{0xff, 15: 7}, Disk: cluster.Space{Size: 1 << 40, Free: 2},
		Memory: cluster.Space{Size: 3, Free: -4}, DiskReserve: 5, Evictable: 6,
		Replicas: []cluster.ReplicaUsage{{Partition: 7, Bytes: 1 << 35, Memory: 1 << 31, WriteRate: 1<<31 + 1, ReadRate: 9}}}
	b := Report{Kind: 15}.Append(AppendUsage(nil, want)) // a later release may add kinds
	if got := ParseUsage(b); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for _, other := range [][]byte{nil, b[:len(b)-1], Report{Kind: ReportActive}.Append(nil)} {
		if ParseUsage(other) != nil {
			t.Errorf("%x was accepted as usage", other)
		}
	}
}
