package security

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/pulsemq/pulsemq/bench/link"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/netio/secure/certgen"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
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

// otherClients are a Kafka producer and the credentials of an HTTP client.
type otherClients struct {
	kafka                *kgo.Client
	scheme, user, secret string
}

func (s *fixture) kafkaProducer(options ...kgo.Opt) *kgo.Client {
	client := must(kgo.NewClient(append(options, kgo.SeedBrokers(s.Kafka), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.DefaultProduceTopic("events"), kgo.RecordPartitioner(kgo.ManualPartitioner()))...))
	s.Cleanup(client.Close)
	return client
}

// send writes to each partition of "events" with Kafka's protocol, and through every node's HTTP API.
func (o otherClients) send(s *fixture, c *processtest.Cluster) {
	processtest.Must(s.T, o.kafka.ProduceSync(s.ctx, &kgo.Record{}, &kgo.Record{Partition: 1}, &kgo.Record{Partition: 2}).FirstErr())
	const body = `{"messages": [{"partition": 0, "value": "a"}, {"partition": 1, "value": "b"}, {"partition": 2, "value": "c"}]}`
	for _, n := range c.Nodes {
		request := must(http.NewRequestWithContext(s.ctx, "POST", o.scheme+n.Admin+"/api/v1/topics/events/messages", strings.NewReader(body)))
		request.Header.Set("Content-Type", "application/json")
		if status, text := s.do(request, o.user, o.secret); status != 200 || strings.Contains(text, `"error"`) {
			s.Fatalf("the API of node %d returned %d %s", n.ID, status, text)
		}
	}
}

// The test applies the runbook's two blocks of settings, each in a rolling restart.
func TestSecurityIsEnabledWithoutDowntime(t *testing.T) {
	t.Parallel()
	s := prepare(t)
	runbook := regexp.MustCompile("(?s)```yaml\n(.*?)\n```").FindAllStringSubmatch(
		string(must(os.ReadFile("../../../docs/operations/enable-security.md"))), -1)
	clients, nodes := must(certgen.OpenCA(s.path("tls"))), must(certgen.OpenCA(s.path("nodes")))
	c := processtest.NewCluster(t, 3, "security.admin-port=protected")
	for _, n := range c.Nodes {
		_, port, _ := net.SplitHostPort(must(process.FreeAddress()))
		n.Set("kafka.port=" + port)
		node := fmt.Sprint("node-", n.ID)
		check(clients.Issue(certgen.FilesOf(s.path("tls"), fmt.Sprint("broker-", n.ID)), []string{"127.0.0.1"}, year,
			x509.ExtKeyUsageServerAuth))
		check(nodes.Issue(certgen.FilesOf(s.path("nodes"), node), []string{node}, year,
			x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth))
	}
	c.Start()
	s.Node, s.authority = c.Nodes[0], clients
	others := otherClients{kafka: s.kafkaProducer(), scheme: "http://"}
	roll := func(step int, l *load, ctl processtest.CLI, afterEach func(*processtest.Node)) {
		for _, n := range c.Nodes {
			n.Stop()
			l.awaitProgress(t) // needs both other nodes, whichever settings each has
			n.Set(strings.Split(strings.NewReplacer(": tls/", "="+s.path("tls")+"/", ": nodes/", "="+s.path("nodes")+"/",
				": ", "=", "-N.", fmt.Sprintf("-%d.", n.ID)).Replace(runbook[step][1]), "\n")...)
			n.Start()
			ctl.Run("cluster health --exit-when-healthy")
			others.send(s, c)
			afterEach(n)
		}
	}

	old := c.Connect()
	check(s.createTopic(old, "orders"))
	c.Ctl.Run("topic create events --partitions 3")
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
	others.kafka.Close()
	others = otherClients{s.kafkaProducer(kgo.DialTLSConfig(s.tls()), kgo.SASL(scram.Auth{User: "ops", Pass: secret}.AsSha256Mechanism())),
		"https://", "ops", secret}
	others.send(s, c)
	check(local.Close())
	processtest.Eventually(t, func() bool { return count() == 0 })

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

// If the broker checked passwords without applying permissions, any user could bypass admin.anonymous.
// Optional authentication is a separate mode, because clients with outdated credentials must keep
// working with security.login=none.
func TestOptionalAuthenticationChecksCredentialsAndPermissions(t *testing.T) {
	t.Parallel()
	s := prepare(t).start("security.login=optional", "tls.mode=optional", "security.admin-port=protected", "admin.anonymous=view")
	check(s.createTopic(s.client(), "orders"))
	if _, err := s.connect(pulsemq.ClientUser("ops", "mistyped")); !errors.Is(err, pulsemq.ErrUnauthenticated) {
		t.Errorf("a client with a wrong password got %v", err)
	}
	shop := s.user("shop")
	s.says(s.createTopic(s.client(pulsemq.ClientUser("shop", secret)), "other"), "user:shop")
	s.says(s.createTopic(s.client(s.certificate("shop", year)), "other"), "cert:shop")
	for path, anonymous := range map[string]int{"/metrics": 200, "/api/v1/topics/orders/keys": 403} {
		for login, want := range map[[2]string]int{{}: anonymous, {"ops", secret}: 200, {"ops", "mistyped"}: 401,
			{"", "token"}: 401, {"shop", secret}: 403} {
			if status, body := s.get(path, login[0], login[1]); status != want {
				t.Errorf("%s as %q: got %d %.200s, want %d", path, login, status, body, want)
			}
		}
		if status, body := s.get(path, "", "", "shop"); status != 403 {
			t.Errorf("%s with a certificate that has no grants: got %d %.200s, want 403", path, status, body)
		}
	}
	check(s.ops.Admin().AlterAccess(s.ctx, proto.AccessChange{Op: proto.AccessOpDelete, Principal: "user:shop"}))
	s.awaitEnd(shop, "reconnect")
}

func TestOptionalAuthenticationKeepsMutualTLS(t *testing.T) {
	t.Parallel()
	s := prepare(t)
	s.Start("security.login=optional", "security.admin-port=protected")
	_, body := s.get("/metrics", "", "")
	s.says(body, "requires a client certificate")
}
