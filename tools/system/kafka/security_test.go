package kafka

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// secured is a broker with TLS and logins. Its clients are the administrator's; user app has no
// rights at first.
type secured struct {
	*broker
	ca     string // file
	tls    *tls.Config
	secret string // of app
}

func startSecured(t *testing.T, settings ...string) *secured {
	dir := t.TempDir()
	processtest.Pulsectl(t, "unix:"+dir).Run("tls issue localhost 127.0.0.1 --dir " + dir)
	s := &secured{ca: dir + "/ca.pem",
		tls: &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "localhost"},
		broker: startBroker(t, append(settings, "tls.cert-file="+dir+"/localhost.pem",
			"tls.key-file="+dir+"/localhost.key")...)}
	s.native = "unix:" + filepath.Join(s.Data, "admin.sock")
	s.pulsectl("", "user", "create", "ops", "--admin", "--save", dir+"/ops")
	s.pulsectl("", "user", "create", "app", "--save", dir+"/app")
	s.tls.RootCAs.AppendCertsFromPEM([]byte(strings.Join(lines(t, s.ca), "\n")))
	s.secret = lines(t, dir+"/app")[0]
	s.options = s.login("ops", lines(t, dir+"/ops")[0])
	return s
}

func (s *secured) login(user, secret string) []kgo.Opt {
	return []kgo.Opt{kgo.DialTLSConfig(s.tls),
		kgo.SASL(scram.Auth{User: user, Pass: secret}.AsSha256Mechanism())}
}

// as is the broker for clients with other options.
func (s *secured) as(options ...kgo.Opt) *broker {
	return &broker{kafka: s.kafka, options: options}
}

func (s *secured) dial() conn { return conn{s.t, tls.Client(dial(s.t, s.kafka).Conn, s.tls)} }

func (s *secured) dialAsApp() conn {
	c := s.dial()
	c.ask(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
	response := c.ask(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00app\x00" +
		s.secret)})
	must(s.t, kerr.ErrorForCode(response.(*kmsg.SASLAuthenticateResponse).ErrorCode))
	return c
}

func TestLogins(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	for _, api := range s.dial().offered() {
		m := kmsg.RequestForKey(api.ApiKey)
		m.SetVersion(api.MaxVersion)
		open := slices.Contains([]kmsg.Key{kmsg.ApiVersions, kmsg.SASLHandshake,
			kmsg.SASLAuthenticate},
			kmsg.Key(api.ApiKey))
		if _, err := s.dial().try(m); open != (err == nil) {
			t.Errorf("%T without a login: %v", m, err)
		}
	}
	err := newClient(t, s.as(s.login("app", "not-the-secret")...)).Ping(within(t))
	if !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("a wrong secret: %v", err)
	}
	createTopic(t, newClient(t, s.broker), "orders", 1)
	s.pulsectl("", "grant", "produce", "orders", "--to", "app")
	s.pulsectl("", "grant", "consume", "orders", "--as", "billing", "--to", "app")
	producer := s.as(kgo.DialTLSConfig(s.tls),
		kgo.SASL(plain.Auth{User: "app", Pass: s.secret}.AsMechanism()))
	consume(t, newMember(t, s.as(s.login("app", s.secret)...), "app"),
		spread(t, producer, "orders", "a")...)
}

// Every request that is offered stands in testdata/rights.txt, and is rejected until the right that
// it needs is granted.
func TestPermissions(t *testing.T) {
	t.Parallel()
	s := startSecured(t, "topics.auto-create=true")
	admin := newClient(t, s.broker)
	createTopic(t, admin, "orders", 1)
	consume(t, newMember(t, s.broker, "ops"), spread(t, s.broker, "orders", "a")...)
	_, _, err := newTransactional(t, s.broker, "payments").ProducerID(within(t))
	must(t, err)
	metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(within(t), admin)
	must(t, err)
	id, _ := json.Marshal(metadata.Topics[0].TopicID)
	c := s.dialAsApp()
	untried := c.offered()
	offered := slices.Clone(untried)
	for _, line := range lines(t, "testdata/rights.txt") {
		words := strings.SplitN(line, " ", 3)
		switch words[0] {
		case "grant":
			s.pulsectl("", append(strings.Fields(line), "--to", "app")...)
			continue
		case "allow", "deny":
			if problem := createACLs(t, admin, creationOf(line)); problem != "" {
				t.Fatalf("%s: %s", line, problem)
			}
			continue
		case "reconnect":
			if _, err := c.try(&kmsg.MetadataRequest{}); err == nil {
				t.Error("the connection is still open")
			}
			c = s.dialAsApp()
			continue
		}
		m, api := parseRequest(t, offered, words[1], words[2],
			map[string]string{"TopicID": string(id)})
		untried = slices.DeleteFunc(untried, func(a kmsg.ApiVersionsResponseApiKey) bool {
			return a.ApiKey == api.ApiKey
		})
		if m.GetVersion() == 0 {
			m.SetVersion(api.MaxVersion)
		}
		response := c.ask(m)
		shown, _ := json.Marshal(response)
		code := "0"
		if found := regexp.MustCompile(`ErrorCode":([1-9-]\d*)`).FindSubmatch(shown); found != nil {
			code = string(found[1])
		}
		want, hidden, hides := strings.Cut(words[0], "-")
		if code != want || hides && strings.Contains(string(response.AppendTo(nil)), hidden) {
			t.Errorf("%s:\n%s", line, shown)
		}
	}
	for _, api := range untried {
		t.Errorf("%s is offered, and its rights are not tried", kmsg.NameForKey(api.ApiKey))
	}
	if strings.Contains(s.pulsectl("", "topic", "list"), "other") {
		t.Error("a topic was created without a right")
	}
}

func TestSmokeWithLogin(t *testing.T) {
	installed(t)
	for _, name := range []string{"java", "librdkafka"} {
		t.Run(name, func(t *testing.T) {
			s := startSecured(t)
			s.pulsectl("", "grant", "produce", "smoke", "--to", "app")
			s.pulsectl("", "grant", "consume", "smoke", "--as", "smoke", "--to", "app")
			client := smokeClient{[]string{"python3", "smoke/python/smoke.py", name},
				[]string{"ssl.ca.location=" + s.ca, "sasl.username=app",
					"sasl.password=" + s.secret}, 5, false}
			if name == "java" {
				client.command = java(t, "kafka", "Smoke")
				client.settings = []string{"ssl.truststore.type=PEM",
					"ssl.truststore.location=" + s.ca,
					fmt.Sprintf("sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=app password=%q;",
						s.secret)}
			}
			client.settings = append(client.settings, "security.protocol=SASL_SSL",
				"sasl.mechanism=SCRAM-SHA-512")
			client.smoke(t, s.broker)
		})
	}
}

// kafka-configs.sh and kafka-acls.sh create a user who can then produce and consume.
func TestSecurityTools(t *testing.T) {
	installed(t)
	s := startSecured(t)
	s.pulsectl("", "grant", "role:admin", "--to", "app")
	file := filepath.Join(t.TempDir(), "admin.properties")
	must(t, os.WriteFile(file, fmt.Appendf(nil, `security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=%s
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=app password=%q;
`, s.ca, s.secret), 0o600))
	as := "--command-config " + file
	s.tool("ConfigCommand", as+" --alter --user alice --add-config SCRAM-SHA-256=[password=secret]",
		"Completed")
	s.tool("AclCommand", as+" --add --allow-principal User:alice --consumer --topic orders --group billing",
		"Adding ACLs")
	s.tool("AclCommand", as+" --add --allow-principal User:alice --producer --topic orders", "Adding ACLs")
	s.tool("AclCommand", as+" --list --topic orders", "principal=User:alice, host=*, operation=READ")
	s.tool("AclCommand", as+" --add --deny-principal User:* --deny-host 127.0.0.2 --topic orders", "Adding ACLs")
	s.tool("AclCommand", as+" --list", "principal=User:*, host=127.0.0.2, operation=ALL, permissionType=DENY")
	s.tool("ConfigCommand", as+" --alter --user alice --add-config producer_byte_rate=1000000", "Completed")
	s.tool("ConfigCommand", as+" --describe --user alice", "producer_byte_rate=1000000")
	s.tool("ConfigCommand", as+" --describe --entity-type users", "'alice' are SCRAM-SHA-256")
	createTopic(t, newClient(t, s.broker), "orders", 1)
	alice := s.as(s.login("alice", "secret")...)
	consume(t, newMember(t, alice, "alice"), spread(t, alice, "orders", "a")...)
}
