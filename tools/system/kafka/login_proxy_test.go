package kafka

import (
	"io"
	"net"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// startWithLoginProxy starts a broker behind a proxy that authenticates every connection as a user
// whose ACLs allow everything. It is for tests that expect denies to apply to clients without
// credentials. It returns the proxy's address.
func startWithLoginProxy(t *testing.T, settings ...string) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	b := startGuarded(t, append(settings, "kafka.advertised-host=127.0.0.1", "kafka.advertised-port="+port)...)
	password := b.createUser("app")
	for resource, name := range map[string]string{"topic": "*", "group": "*", "cluster": "kafka-cluster"} {
		b.pulsectl("", "access", "acl", "create", "allow", "app", "all", resource, name)
	}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go forwardAfter(client, b.kafka, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"},
				&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00app\x00" + password)})
		}
	}()
	return listener.Addr().String()
}

// createUser returns a new user's password. From then on, pulsectl connects through the admin socket.
func (b *broker) createUser(name string) string {
	file := filepath.Join(b.t.TempDir(), "password")
	b.native = "unix:" + filepath.Join(b.Data, "admin.sock")
	b.pulsectl("", "user", "create", name, "--save", file)
	return lines(b.t, file)[0]
}

// forwardAfter forwards one connection, after sending requests whose responses it discards.
func forwardAfter(client net.Conn, address string, requests ...kmsg.Request) {
	defer client.Close()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer server.Close()
	for _, m := range requests {
		if _, err := server.Write(kmsg.NewRequestFormatter().AppendRequest(nil, m, 1)); err != nil {
			return
		}
		if _, err := readFrame(server); err != nil {
			return
		}
	}
	go func() {
		_, _ = io.Copy(server, client)
		server.Close()
	}()
	_, _ = io.Copy(client, server)
}
