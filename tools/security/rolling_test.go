package security

import (
	"context"
	"crypto/x509"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pulsemq/pulsemq/bench/link"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/netio/secure"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

// load sends consecutive numbers to the topic "orders", and stops at the first error.
type load struct {
	acked   atomic.Int64
	stopped atomic.Bool
	done    chan error
}

func startLoad(ctx context.Context, client *pulsemq.Client, from int64) *load {
	l, producer := &load{done: make(chan error, 1)}, must(client.NewProducer())
	l.acked.Store(from)
	go func() {
		defer producer.Close(ctx)
		var err error
		for err == nil && !l.stopped.Load() {
			if _, err = producer.Send(ctx, &pulsemq.Message{Topic: "orders",
				Value: strconv.AppendInt(nil, l.acked.Load(), 10)}); err == nil {
				l.acked.Add(1)
			}
		}
		l.done <- err
	}()
	return l
}

// awaitProgress waits for the ack of a message that is sent after the call.
func (l *load) awaitProgress(t *testing.T) {
	before := l.acked.Load()
	processtest.Eventually(t, func() bool { return l.acked.Load() > before+1 || len(l.done) > 0 })
	if len(l.done) > 0 {
		t.Fatalf("the producer failed: %v", <-l.done)
	}
}

func (l *load) stop(t *testing.T) (acked int64) {
	l.stopped.Store(true)
	processtest.Must(t, <-l.done)
	return l.acked.Load()
}

// The test applies the runbook's two blocks of settings, each in a rolling restart.
func TestSecurityIsEnabledWithoutDowntime(t *testing.T) {
	t.Parallel()
	s := prepare(t)
	runbook := regexp.MustCompile("(?s)```yaml\n(.*?)\n```").FindAllStringSubmatch(
		string(must(os.ReadFile("../../docs/operations/enable-security.md"))), -1)
	clients, nodes := must(secure.OpenCA(s.path("tls"))), must(secure.OpenCA(s.path("nodes")))
	c := processtest.NewCluster(t, 3, "security.admin-port=protected")
	for _, n := range c.Nodes {
		node := fmt.Sprint("node-", n.ID)
		check(clients.Issue(secure.FilesOf(s.path("tls"), fmt.Sprint("broker-", n.ID)), []string{"127.0.0.1"}, year,
			x509.ExtKeyUsageServerAuth))
		check(nodes.Issue(secure.FilesOf(s.path("nodes"), node), []string{node}, year,
			x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth))
	}
	c.Start()
	roll := func(step int, l *load, ctl processtest.CLI, afterEach func(*processtest.Node)) {
		for _, n := range c.Nodes {
			n.Stop()
			l.awaitProgress(t) // needs both other nodes, whichever settings each has
			n.Set(strings.Split(strings.NewReplacer(": tls/", "="+s.path("tls")+"/", ": nodes/", "="+s.path("nodes")+"/",
				": ", "=", "-N.", fmt.Sprintf("-%d.", n.ID)).Replace(runbook[step][1]), "\n")...)
			n.Start()
			ctl.Run("cluster health --exit-when-healthy")
			afterEach(n)
		}
	}

	old := c.Connect()
	check(s.createTopic(old, "orders"))
	l := startLoad(s.ctx, old, 0)
	roll(0, l, c.Ctl, func(n *processtest.Node) { // the API reaches the nodes with and without TLS
		n.API().Expect("GET /healthz", "200")
		if overview := n.API().Expect("GET /api/v1/overview", "200"); strings.Contains(overview, `"error"`) {
			t.Errorf("the console of node %d cannot reach all nodes: %s", n.ID, overview)
		}
	})
	const plaintext = "pulsemq_tls_plaintext_connections"
	count := func() (sum float64) {
		for _, n := range c.Nodes {
			sum += n.Sum(plaintext)
		}
		return sum
	}
	if l.awaitProgress(t); count() == 0 {
		t.Error("the old client is not counted in", plaintext)
	}

	local := processtest.Connect(t, "unix:"+c.Nodes[0].Data+"/admin.sock")
	must(local.Admin().CreateUser(s.ctx, "ops", secret, "role:admin"))
	check(os.WriteFile(s.path("secret"), []byte(secret), 0o600))
	brokers := "mqs://" + c.Brokers()
	updated := processtest.Connect(t, brokers, pulsemq.ClientCA(clients.Cert), pulsemq.ClientUser("ops", secret))
	l = startLoad(s.ctx, updated, l.stop(t))
	check(old.Close())
	check(local.Close())
	processtest.Eventually(t, func() bool { return count() == 0 })
	s.Node, s.authority = c.Nodes[0], clients
	if status, body := s.get("/healthz", "", ""); status != 200 {
		t.Errorf("the admin port does not accept TLS too: %d %s", status, body)
	}

	ctl := processtest.Pulsectl(t, brokers).With("--ca", clients.Cert, "--user", "ops", "--secret-file", s.path("secret"))
	roll(1, l, ctl, func(n *processtest.Node) {
		_, err := link.Dial(s.ctx, n.Clients, "test")
		s.says(err, "requires TLS")
	})
	processtest.Pulsectl(t, brokers).With("--ca", clients.Cert).Expect("topic list", "1 Authentication is required")
	acked, got := l.stop(t), strings.Fields(ctl.Run("consume orders --from start"))
	for i, value := range got {
		if value != strconv.Itoa(i) {
			t.Fatalf("offset %d has the message %s", i, value)
		}
	}
	if int64(len(got)) != acked {
		t.Errorf("the topic has %d messages, but %d were acknowledged", len(got), acked)
	}
}
