package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"regexp"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/netio/secure/certgen"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestHealthNamesTheConnectionLimit(t *testing.T) {
	checkHealthAtConnectionLimit(t, "")
}

// A TLS listener at its limit closes connections without sending an error.
func TestHealthNamesTheConnectionLimitWithTLS(t *testing.T) {
	dir := t.TempDir()
	ca, err := certgen.OpenCA(dir)
	processtest.Must(t, err)
	files := certgen.FilesOf(dir, "broker")
	processtest.Must(t, ca.Issue(files, []string{"127.0.0.1"}, 90*24*time.Hour, x509.ExtKeyUsageServerAuth))
	checkHealthAtConnectionLimit(t, certgen.FilesOf(dir, "ca").Cert,
		"tls.cert-file="+files.Cert, "tls.key-file="+files.Key)
}

func checkHealthAtConnectionLimit(t *testing.T, caFile string, settings ...string) {
	const limit = 30
	c := processtest.NewCluster(t, 3,
		append(settings, fmt.Sprint("network.max-connections=", limit), "network.handshake-timeout=5m")...)
	var flags []string
	roots := x509.NewCertPool()
	if caFile != "" {
		pem, err := os.ReadFile(caFile)
		processtest.Must(t, err)
		roots.AppendCertsFromPEM(pem)
		flags, c.Client = []string{"--ca", caFile}, append(c.Client, pulsemq.ClientCA(caFile))
	}
	c.Start()
	ctl := c.Ctl.With(flags...)
	ctl.Run("topic create orders --partitions 3")
	ctl.Run("cluster health --exit-when-healthy")
	var d struct{ Controller int }
	processtest.Must(t, json.Unmarshal([]byte(ctl.Run("cluster info -o json")), &d))
	full, other := c.Nodes[d.Controller-1], c.Nodes[d.Controller%3]
	for command, want := range map[string]string{
		"cluster health":     `3 of 3 nodes up, 3 of 3 partitions available\nnode %d is running but rejects new connections \(.*network.max-connections.*\s*$`,
		"cluster nodes":      `(?m)^%d .* up,rejecting `,
		"health":             `Node %d is rejecting new connections`,
		"connections":        `^1 (?s:.*)incomplete: node %d is not included: .*network.max-connections`,
		"cluster partitions": `^1 (?s:.*)incomplete: node %d is running but rejects new connections`,
	} {
		// A flood also makes the node close some connections without sending an error.
		for range 4 * limit {
			conn, err := net.Dial("tcp", full.Clients)
			processtest.Must(t, err)
			defer conn.Close()
			if caFile != "" { // a new client would displace a connection that has not finished its handshake
				_ = tls.Client(conn, &tls.Config{RootCAs: roots, ServerName: "127.0.0.1"}).Handshake() // fails at the limit
			}
		}
		full.AwaitLog("rejecting new connections")
		want = fmt.Sprintf(want, full.ID)
		if got := other.Ctl.With(flags...).Try(command); !regexp.MustCompile(want).MatchString(got.String()) {
			t.Errorf("pulsectl %s returned %q, want %q", command, got, want)
		}
	}
}
