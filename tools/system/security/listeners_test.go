package security

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/bench/link"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/netio/secure"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/proto/sasl"
	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// addListener gives a node a named listener on a free port, and returns its advertised address.
func addListener(n *processtest.Node, name, host string, settings ...string) string {
	_, port, _ := net.SplitHostPort(must(process.FreeAddress()))
	for _, setting := range append(settings, "port="+port, "advertised-host="+host) {
		n.Set("listeners." + name + "." + setting)
	}
	return net.JoinHostPort(host, port)
}

// The default listener is open, the listener "outside" has TLS and authentication, and only two of
// the three nodes have the Kafka listener.
func TestEachListenerHasItsOwnAddressesAndSecurity(t *testing.T) {
	t.Parallel()
	s := prepare(t)
	own := s.issue("localhost", year, x509.ExtKeyUsageServerAuth)
	c := processtest.NewCluster(t, 3, "security.login=none")
	var outside, kafka []string
	for i, n := range c.Nodes {
		outside = append(outside, addListener(n, "outside", "localhost", "login=required",
			"cert-file="+own.Cert, "key-file="+own.Key))
		if i < 2 {
			kafka = append(kafka, addListener(n, "legacy", "127.0.0.1", "protocol=kafka"))
		}
	}
	c.Start()
	local := processtest.Connect(t, "unix:"+c.Nodes[0].Data+"/admin.sock")
	must(local.Admin().CreateUser(s.ctx, "ops", secret, "role:admin"))
	check(s.createTopic(c.Connect(), "orders"))

	secured := link.Security{TLS: &tls.Config{RootCAs: must(secure.ReadPool(s.authority.Cert))},
		Login: sasl.Secret("ops", constant(secret))}
	for _, via := range []struct {
		security link.Security
		want     []string
	}{{link.Security{}, strings.Split(c.Brokers(), ",")}, {secured, outside}} {
		hints := 0
		for _, address := range via.want {
			l := must(link.Dial(link.WithSecurity(s.ctx, via.security), address, "test"))
			defer l.Close()
			var m proto.MetadataResponse
			check(l.Call(s.ctx, &proto.MetadataRequest{Names: []string{"orders"}}, &m))
			var got []string
			for _, b := range m.Brokers {
				got = append(got, net.JoinHostPort(b.Host, fmt.Sprint(b.Port)))
			}
			if !slices.Equal(got, via.want) {
				t.Errorf("%s advertises %v, want %v", address, got, via.want)
			}
			var offsets proto.ListOffsetsResponse
			check(l.Call(s.ctx, &proto.ListOffsetsRequest{Items: []proto.ListOffsetsItem{{TopicID: m.Topics[0].TopicID}}}, &offsets))
			if hint := offsets.Items[0].Error.Leader; hint != nil {
				if hints++; hint.Address != "" && !slices.Contains(via.want, hint.Address) {
					t.Errorf("%s sends its client to %s, which belongs to another listener", address, hint.Address)
				}
			}
		}
		if hints == 0 {
			t.Error("no follower named the leader")
		}
	}

	ca := pulsemq.ClientCA(s.authority.Cert)
	if _, err := pulsemq.Connect(s.ctx, "mqs://"+outside[0], ca); !errors.Is(err, proto.CodeUnauthenticated) {
		t.Errorf("a client without a password got %v", err)
	}
	_, err := link.Dial(s.ctx, outside[0], "test")
	s.says(err, "requires TLS")
	check(s.send(processtest.Connect(t, "mqs://"+outside[0], ca, pulsemq.ClientUser("ops", secret)), "orders", nil))

	client := must(kgo.NewClient(kgo.SeedBrokers(kafka[0])))
	defer client.Close()
	processtest.Eventually(t, func() error { // a node is listed once its peers have heard from it
		var got []string
		for _, b := range must(kmsg.NewPtrMetadataRequest().RequestWith(s.ctx, client)).Brokers {
			got = append(got, net.JoinHostPort(b.Host, fmt.Sprint(b.Port)))
		}
		return processtest.Want(slices.Equal(got, kafka), "Kafka clients get %v, want %v", got, kafka)
	})
}

func TestOneNodeWithAWrongAdvertisedPortIsNamed(t *testing.T) {
	t.Parallel()
	c := processtest.NewCluster(t, 3)
	seed := addListener(c.Nodes[0], "outside", "127.0.0.1")
	addListener(c.Nodes[1], "outside", "127.0.0.1")
	wrong := must(process.FreeAddress())
	_, port, _ := net.SplitHostPort(wrong)
	addListener(c.Nodes[2], "outside", "127.0.0.1", "advertised-port="+port)
	c.Start()
	processtest.Pulsectl(t, c.Nodes[0].Clients).Run("cluster health --exit-when-healthy")
	for _, command := range []string{"cluster health", "health"} {
		processtest.Pulsectl(t, seed).Expect(command, "3 (?s)"+wrong+".*advertised-port")
	}
}

func TestAnAdvertisedWildcardIsLogged(t *testing.T) {
	t.Parallel()
	processtest.Start(t, "network.advertised-host=0.0.0.0").AwaitLog(`"setting":"network.advertised-host"`)
}

// createTopic creates a topic with one partition.
func (s *fixture) createTopic(c *pulsemq.Client, name string) error {
	_, err := c.Admin().CreateTopic(s.ctx, pulsemq.TopicSpec{Name: name, Partitions: 1})
	return err
}
