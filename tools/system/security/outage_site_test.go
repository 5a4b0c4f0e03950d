package security

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// outageSite is a secured broker with the clients of one principal: an application with a producer, a consumer
// group and a worker, and mirrors to and from another broker. None of them is ever restarted.
type outageSite struct {
	*fixture
	principal string
	peer      *pulsemq.Client // of the other broker
	producer  *pulsemq.Producer
	network   clientNetwork
	received  sync.Map // the keys are pairs of a reader and a value
}

func startOutageSite(t *testing.T, principal string) *outageSite {
	s := &outageSite{fixture: prepare(t), principal: principal}
	_, port, _ := net.SplitHostPort(must(process.FreeAddress()))
	s.Set("kafka.port=" + port) // it must survive a restart
	s.start()
	must(s.ops.Admin().CreateUser(s.ctx, "shop", secret))
	s.change(proto.AccessOpGrant, principal, shopGrants...)
	s.writeFile("ops", secret)
	s.topic("orders")
	s.topic("receipts")
	peer := processtest.Start(t, "kafka.port=0")
	peer.Ctl.Run("topic create imports --partitions 1")
	s.peer = peer.Connect()

	login, flags := s.credentials()
	outbound := []string{"--brokers", peer.Address, "--from", "kafkas://" + s.Kafka, "--topic", "orders"}
	inbound := []string{"--brokers", "mqs://" + s.Address, "--from", "kafka://" + peer.Kafka, "--topic", "imports"}
	for _, flag := range append(flags, "ca="+s.authority.Cert) {
		outbound, inbound = append(outbound, "--from-"+flag), append(inbound, "--"+flag)
	}
	s.startMirror("outbound", outbound)
	s.startMirror("inbound", inbound)

	log := slog.New(slog.NewTextHandler(s.openLog("client"), &slog.HandlerOptions{Level: slog.LevelWarn}))
	application := s.client(login, pulsemq.ClientLogger(log), pulsemq.ClientDial(s.network.dial))
	s.producer = must(application.NewProducer())
	s.startWorker(application)
	s.startGroup("group", application, "billing", "orders")
	s.startGroup("outbound mirror", s.peer, "audit-orders", "orders")
	s.startGroup("inbound mirror", s.ops, "audit-imports", "imports")
	return s
}

// credentials writes the principal's credentials to files, and returns them as an option and as flags.
func (s *outageSite) credentials() (pulsemq.ClientOption, []string) {
	switch s.principal {
	case "token:shop":
		s.writeFile("token", s.issuer.Token("shop", time.Hour))
		return pulsemq.ClientToken(pulsemq.FromFile(s.path("token"))), []string{"token-file=" + s.path("token")}
	case "cert:shop":
		files := s.issue("shop", year, x509.ExtKeyUsageClientAuth)
		return pulsemq.ClientCertificate(files.Cert, files.Key), []string{"cert=" + files.Cert, "cert-key=" + files.Key}
	}
	s.writeFile("password", secret)
	return pulsemq.ClientUserFunc("shop", pulsemq.FromFile(s.path("password"))),
		[]string{"user=shop", "secret-file=" + s.path("password")}
}

func (s *outageSite) operator() processtest.CLI {
	return processtest.Pulsectl(s.T, "mqs://"+s.Address).
		With("--ca", s.authority.Cert, "--user", "ops", "--secret-file", s.path("ops"))
}

// openLog creates a log file, which is printed if the test fails.
func (s *outageSite) openLog(name string) *os.File {
	file := must(os.Create(s.path(name + ".log")))
	s.Cleanup(func() {
		if file.Close(); s.Failed() {
			s.Logf("the %s log:\n%s", name, must(os.ReadFile(file.Name())))
		}
	})
	return file
}

func (s *outageSite) clientLog() string { return string(must(os.ReadFile(s.path("client.log")))) }

func (s *outageSite) startMirror(name string, flags []string) {
	pulsectl := processtest.CLI{T: s.T, Program: s.Ctl.Program}
	mirror := pulsectl.Command(append([]string{"mirror", "run", "--users=false", "--exclude-group", "audit-*"}, flags...)...)
	mirror.Stderr = s.openLog(name)
	check(mirror.Start())
	s.Cleanup(func() {
		mirror.Process.Kill()
		mirror.Wait()
	})
}

// keepPolling polls until the test ends. Like most applications, it continues after an error.
func (s *outageSite) keepPolling(poll func() error) {
	for s.ctx.Err() == nil {
		if poll() != nil {
			core.Sleep(s.ctx, 100*time.Millisecond)
		}
	}
}

func (s *outageSite) startGroup(reader string, client *pulsemq.Client, group, topic string) {
	member := must(client.NewGroupConsumer(group, pulsemq.GroupTopics(topic)))
	go s.keepPolling(func() error {
		records, err := member.Poll(s.ctx)
		for _, record := range records {
			s.received.Store([2]string{reader, string(record.Value)}, true)
		}
		member.AckBatch(records)
		return err
	})
}

func (s *outageSite) startWorker(client *pulsemq.Client) {
	worker := must(client.NewQueueConsumer("shipping", pulsemq.QueueTopics("orders")))
	go s.keepPolling(func() error {
		job, err := worker.Poll(s.ctx)
		if err != nil {
			return err
		}
		s.received.Store([2]string{"worker", string(job.Value)}, true)
		return job.Ack().Wait(s.ctx)
	})
}

// publish gives every reader a message.
func (s *outageSite) publish(value string) {
	check(s.send(s.client(pulsemq.ClientUser("ops", secret)), "orders", []byte(value)))
	check(s.send(s.peer, "imports", []byte(value)))
}

func (s *outageSite) hasReceived(reader, value string) bool {
	_, found := s.received.Load([2]string{reader, value})
	return found
}

// awaitWork waits until every reader has a message, and then checks that the producer works.
func (s *outageSite) awaitWork(value string, timeout time.Duration) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	idle := []string{"group", "worker", "outbound mirror", "inbound mirror"}
	processtest.Eventually(s.T, func() bool {
		idle = slices.DeleteFunc(idle, func(reader string) bool { return s.hasReceived(reader, value) })
		return len(idle) == 0 || ctx.Err() != nil
	})
	if len(idle) > 0 {
		s.Fatalf("these readers did not get the message %q within %v: %q", value, timeout, idle)
	}
	if _, err := s.producer.Send(ctx, &pulsemq.Message{Topic: "receipts", Value: []byte(value)}); err != nil {
		s.Fatalf("the producer could not send %q: %v", value, err)
	}
}

func (s *outageSite) presentsCertificate(name string) bool {
	config := s.tls()
	config.ServerName = name
	conn, err := tls.Dial("tcp", s.Address, config)
	if err == nil {
		conn.Close()
	}
	return err == nil
}

// clientNetwork dials for the application. It can close the connections, and fail as a resolver does.
type clientNetwork struct {
	unresolvable atomic.Bool

	mu    sync.Mutex
	conns []net.Conn
}

func (n *clientNetwork) dial(ctx context.Context, network, address string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.unresolvable.Load() {
		return nil, &net.DNSError{Err: "no such host", Name: address, IsNotFound: true}
	}
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err == nil {
		n.conns = append(n.conns, conn)
	}
	return conn, err
}

func (n *clientNetwork) cut() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, conn := range n.conns {
		conn.Close()
	}
	n.conns = nil
}
