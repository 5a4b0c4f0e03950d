package cluster

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

var errRejected = &net.OpError{Op: "dial", Net: "tcp",
	Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}

func failing(err error) func(context.Context, string, string) (net.Conn, error) {
	return func(context.Context, string, string) (net.Conn, error) { return nil, err }
}

func TestUnreachableNodeText(t *testing.T) {
	const hint = " or advertises the wrong address; check its network.advertised-host and network.advertised-port (or listeners.NAME.*)"
	for _, test := range []struct {
		name, reachedAt string
		cause           error
		want            string
	}{
		{"killed", "b.test:9093", errRejected, "node 3 is down (connection refused at b.test:9093)"},
		{"switched off", "b.test:9093", os.ErrDeadlineExceeded,
			"node 3 is unreachable (connection timed out at b.test:9093)"},
		{"wrong port", "", errRejected, "node 3 is down (connection refused at b.test:9093)" + hint},
		{"unknown name", "", &net.DNSError{Err: "no such host"}, "node 3 is down (no such host at b.test:9093)" + hint},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newCluster(t, failing(test.cause))
			c.Learn(&proto.MetadataResponse{Brokers: []proto.MetadataBroker{
				{NodeID: 1, Host: "b.test", Port: 9091}, {NodeID: 3, Host: "b.test", Port: 9093}}})
			c.responded[1], c.responded[3] = "b.test:9091", test.reachedAt
			_, err := c.Link(RoleProduce, 3).Get(within(t))
			if !errors.Is(err, ErrUnreachable) || !errors.Is(err, test.cause) ||
				err.Error() != "pulsemq: "+test.want {
				t.Errorf("got %v, want %s", err, test.want)
			}
		})
	}
}

func TestAllSeedsDownText(t *testing.T) {
	c := newCluster(t, failing(errRejected), "a.test:1", "b.test:1")
	_, err := first(within(t), c.candidates())
	const want = "pulsemq: no broker could be reached: connection refused at a.test:1; connection refused at b.test:1"
	if !errors.Is(err, ErrUnreachable) || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestRejectedCredentialsAreReportedOnce(t *testing.T) {
	rejected := conn.Reword("wrong user name or password", proto.CodeUnauthenticated)
	err := allFailed([]error{&unreachableError{cause: errRejected},
		&unreachableError{cause: rejected}, &unreachableError{node: 2, cause: rejected}})
	if !errors.Is(err, ErrUnreachable) || !errors.Is(err, proto.CodeUnauthenticated) ||
		strings.TrimPrefix(err.Error(), "pulsemq: ") != rejected.Error() {
		t.Errorf("got %v, want %v", err, rejected)
	}
}
