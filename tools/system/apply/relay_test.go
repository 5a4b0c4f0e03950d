package apply

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// request is a frame on its way from pulsectl to the broker.
type request struct {
	proto.FrameHeader
	payload []byte
}

// commits reports whether the request makes the changes of a plan.
func (r *request) commits() bool {
	var m proto.ApplyChangesRequest
	return r.Command == proto.CommandApplyChanges && m.Decode(r.payload) == nil && !m.ValidateOnly
}

// relay returns a pulsectl whose requests pass a hook on their way to a node's admin socket. The hook calls forward to
// send the request, so it can act at an exact point of an apply.
func relay(t *testing.T, n *processtest.Node, hook func(r *request, forward func())) processtest.CLI {
	dir := must(os.MkdirTemp("", "relay")) // a socket's path must be short
	listener := must(net.Listen("unix", filepath.Join(dir, "admin.sock")))
	t.Cleanup(func() { _, _ = listener.Close(), os.RemoveAll(dir) })
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go relayConnection(client, filepath.Join(n.Data, "admin.sock"), hook)
		}
	}()
	return processtest.Pulsectl(t, "unix:"+listener.Addr().String())
}

func relayConnection(client net.Conn, socket string, hook func(r *request, forward func())) {
	defer client.Close()
	broker, err := net.Dial("unix", socket)
	if err != nil {
		return
	}
	defer broker.Close()
	go func() {
		_, _ = io.Copy(client, broker)
		_ = client.Close()
	}()
	for header := make([]byte, proto.FrameHeaderBytes); ; {
		if _, err := io.ReadFull(client, header); err != nil {
			return
		}
		h, _, err := proto.DecodeFrameHeader(header, core.FrameBytesMax)
		check(err)
		r := &request{h, make([]byte, h.PayloadBytes())}
		if _, err := io.ReadFull(client, r.payload); err != nil {
			return
		}
		hook(r, func() {
			_, _ = broker.Write(append(proto.AppendFrameHeader(nil, r.FrameHeader, len(r.payload)), r.payload...)) // it may be dead
		})
	}
}
