package pulsemq

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

func TestAnUnreachableControllerCountsWhileItsPeersHearIt(t *testing.T) {
	for heard, want := range map[bool]uint32{true: 1, false: 0} {
		view := &proto.DescribeClusterResponse{Controller: 1, Nodes: []proto.ClusterNode{{NodeID: 1, Heard: heard}, {NodeID: 2, Heard: true}}}
		responses := map[uint32]*nodeResponse[*proto.DescribeClusterResponse]{1: {err: ErrUnreachable}, 2: {response: view}}
		if _, got := bestView(responses); got != want {
			t.Errorf("with heard=%t, the controller is %d, want %d", heard, got, want)
		}
	}
}
