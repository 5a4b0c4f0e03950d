package peer

import (
	"crypto/tls"
	"net"
	"os"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// Tests send their HELLO by hand, and must not fail if the machine pauses before they do.
func init() { helloTimeout = time.Hour }

func (n *socketNode) dial() net.Conn {
	socket, err := net.Dial("tcp", n.address())
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { socket.Close() })
	_ = socket.SetDeadline(time.Now().Add(30 * time.Second))
	return socket
}

// openLink opens a replication link as node 2, and returns nil if it is accepted.
func openLink(socket net.Conn, shard core.ShardID) error {
	if _, err := socket.Write(link.AppendHello(nil, &link.Hello{Node: 2, DirectoryID: [16]byte{2},
		Levels: link.Levels{Oldest: core.LevelFloor, Newest: core.LevelNewest},
		Shards: 2, Link: shard, Credit: 1 << 20})); err != nil {
		return err
	}
	_, err := link.ReadHello(socket)
	return err
}

func TestLateHelloDoesNotReplaceANewerConnection(t *testing.T) {
	n := startSocketNode(t, 1, 1, nil)
	older, otherLink, newer := n.dial(), n.dial(), n.dial()
	if err := openLink(newer, 0); err != nil {
		t.Fatal(err)
	}
	if err := openLink(otherLink, 1); err != nil {
		t.Errorf("the connection of another link was refused: %v", err)
	}
	if openLink(older, 0) == nil {
		t.Error("the older connection replaced the newer one")
	}
	if err := openLink(n.dial(), 0); err != nil {
		t.Errorf("a reconnect was refused: %v", err)
	}
}

func TestCertificateIsCheckedAgainAfterAReloadBeforeHello(t *testing.T) {
	dir := t.TempDir()
	stores := nodeCertificates(t, dir)
	n := startSocketNode(t, 1, 1, stores[0])
	config := stores[1].Current().Server.Clone()
	config.InsecureSkipVerify, config.VerifyConnection = true, nil
	socket := tls.Client(n.dial(), config)
	if err := socket.Handshake(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	nodeCertificates(t, dir) // with a new CA
	if changed, err := stores[0].Reload(); !changed {
		t.Fatalf("the certificates were not reloaded: %v", err)
	}
	if openLink(socket, 0) == nil {
		t.Error("a certificate from the old CA opened a link")
	}
}
