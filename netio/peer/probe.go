package peer

import (
	"context"
	"crypto/tls"
	"net"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/secure"
)

// probeCredit only has to be valid, because a probe receives nothing but a HELLO.
const probeCredit = 1 << 20

// Probe asks the node at an address whether it belongs to a cluster, without joining it. It uses
// only Node, ClusterName and TLS of the options. If the node refuses, the error is a *link.Rejection.
func Probe(ctx context.Context, address string, o NodesOptions) (inCluster bool, err error) {
	if inCluster, err = probe(ctx, address, o); secure.IsPlaintext(err) && o.TLS.Optional() {
		o.TLS = nil
		return probe(ctx, address, o)
	}
	return inCluster, err
}

func probe(ctx context.Context, address string, o NodesOptions) (inCluster bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return false, err
	}
	defer socket.Close()
	defer context.AfterFunc(ctx, func() { socket.Close() })()
	stream := socket
	if o.TLS != nil {
		t := &connTLS{trust: o.TLS.Current()}
		config := t.trust.Server.Clone()
		config.InsecureSkipVerify, config.VerifyConnection = true, t.verify // a node has no host name
		stream = tls.Client(socket, config)
	}
	if _, err := stream.Write(link.AppendHello(nil, &link.Hello{Node: o.Node, Name: o.ClusterName,
		Levels: link.Levels{Oldest: core.LevelFloor, Newest: core.LevelNewest}, Shards: 1,
		Link: link.Control, Credit: probeCredit})); err != nil {
		return false, err
	}
	hello, err := link.ReadHello(stream)
	return hello.Cluster != link.ClusterID{}, err
}
