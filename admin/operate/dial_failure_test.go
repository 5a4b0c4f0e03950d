package operate

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func TestADownNodeIsReportedWithTheInnermostCause(t *testing.T) {
	rejected := &net.OpError{Op: "dial", Addr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9290},
		Err: os.NewSyscallError("connect", errors.New("connection refused"))}
	unknown := &net.OpError{Op: "dial", Err: &net.DNSError{Name: "mq3", Err: "no such host"}}
	for want, cause := range map[string]error{
		"node 3 is down (connection refused at 127.0.0.1:9290)": rejected,
		"node 3 is down (lookup mq3: no such host)":             unknown,
		"node 3 is down (no response from mq3:9290)":            pulsemq.ErrRequestTimeout,
	} {
		var c ClusterState
		c.Nodes = []pulsemq.Node{{ID: 3, Address: "mq3:9290", State: pulsemq.NodeActive,
			Err: fmt.Errorf("%w: any wording: %w", pulsemq.ErrUnreachable, cause)}}
		if got := c.Health().Problems; !slices.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
