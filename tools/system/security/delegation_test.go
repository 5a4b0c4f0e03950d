package security

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/bench/link"
	"github.com/pulsemq/pulsemq/netio/secure"
	"github.com/pulsemq/pulsemq/netio/secure/certgen"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// apiAs returns a caller that keeps its connection, and says status and body of each response.
func (s *fixture) apiAs(config *tls.Config) func(method, path, body string) string {
	transport := &http.Transport{TLSClientConfig: config}
	s.Cleanup(transport.CloseIdleConnections)
	return func(method, path, body string) string {
		response := must(transport.RoundTrip(must(http.NewRequestWithContext(s.ctx, method,
			"https://"+s.Admin+"/api/v1"+path, strings.NewReader(body)))))
		defer response.Body.Close()
		return fmt.Sprintf("%s %s", response.Status, must(io.ReadAll(response.Body)))
	}
}

// delegates says whether the owner of a key is served on behalf of certificates.
func (s *fixture) delegates(own certgen.Files, caller [][]byte) bool {
	pair, config := must(tls.LoadX509KeyPair(own.Cert, own.Key)), s.tls()
	pair.Certificate = append(pair.Certificate[:1], caller...)
	config.Certificates = []tls.Certificate{pair}
	config.NextProtos = []string{secure.DelegationProtocol}
	l, err := link.Dial(link.WithSecurity(s.ctx, link.Security{TLS: config}), s.Address, "test")
	if err == nil {
		l.Close()
	}
	return err == nil
}

func TestCertificateLogsInAtTheAPI(t *testing.T) {
	t.Parallel()
	s := prepare(t)
	writeCRL(s.path("crl"), s.authority)
	s.start("security.admin-port=protected", "tls.client-crl-file="+s.path("crl"))
	s.topic("t")
	s.change(proto.AccessOpGrant, "cert:app", "produce on topic:t")
	config := s.tls("app")
	app, stranger := s.apiAs(config), s.apiAs(s.tls())
	s.says(app("GET", "/session", ""), `"user":"cert:app","certificate":true`)
	s.says(app("POST", "/topics/t/messages", `{"messages":[{}]}`), "200 OK")
	s.says(app("GET", "/topics/t/messages", ""), "cert:app does not have the consume permission")
	s.says(stranger("GET", "/topics", ""), "401 Unauthorized")
	s.says(stranger("POST", "/session", `{"user":"cert:app"}`), "401 Unauthorized")
	s.says(stranger("POST", "/session", `{"user":"cert:app","Chain":"a"}`), "422 Unprocessable")

	for _, own := range []certgen.Files{s.issue("other", year, x509.ExtKeyUsageClientAuth),
		certgen.FilesOf(s.dir, "127.0.0.1")} {
		if s.delegates(own, config.Certificates[0].Certificate) || s.delegates(own, nil) {
			t.Errorf("%s is served on behalf of another", own.Cert)
		}
	}

	writeCRL(s.path("crl"), s.authority, config.Certificates...)
	s.reload()
	s.awaitPage("/api/v1/connections?match=cert:app", `200 "total":0`, `200 "user":"cert:app"`)
	s.says(app("GET", "/topics", ""), "401 Unauthorized")
}

func TestCertificateAtTheAPIReachesEveryNode(t *testing.T) {
	t.Parallel()
	s := prepare(t)
	nodes := must(certgen.OpenCA(s.path("nodes")))
	issue := func(by *certgen.CA, id int) certgen.Files {
		name := fmt.Sprint("node-", id)
		files := certgen.FilesOf(t.TempDir(), name)
		check(by.Issue(files, []string{name}, year, x509.ExtKeyUsageServerAuth,
			x509.ExtKeyUsageClientAuth))
		return files
	}
	revoked := issue(nodes, 2)
	writeCRL(s.path("crl"), nodes, must(tls.LoadX509KeyPair(revoked.Cert, revoked.Key)))
	c := processtest.NewCluster(t, 2, s.settings...)
	for _, n := range c.Nodes {
		files := issue(nodes, n.ID)
		n.Set("security.admin-port=protected",
			"cluster.cert-file="+files.Cert, "cluster.key-file="+files.Key,
			"cluster.ca-file="+nodes.Cert, "cluster.crl-file="+s.path("crl"))
	}
	s.startCluster(c)
	s.change(proto.AccessOpGrant, "cert:app", "operate on cluster")
	config := s.tls("app")
	app, public := s.apiAs(config), config.Certificates[0].Certificate
	processtest.Eventually(t, func() bool {
		return strings.Contains(app("GET", "/connections?match=cert:app", ""), `"id":"2.`)
	})

	member := issue(nodes, 2)
	if !s.delegates(member, public) {
		t.Error("a member is refused")
	}
	if s.delegates(member, must(tls.LoadX509KeyPair(member.Cert, member.Key)).Certificate) {
		t.Error("a member is served on behalf of a certificate that is no client's")
	}
	for who, own := range map[string]certgen.Files{"a revoked node": revoked,
		"a node that is no member": issue(nodes, 7), "a client": issue(s.authority, 2)} {
		if s.delegates(own, public) {
			t.Errorf("%s is served on behalf of another", who)
		}
	}
}

func TestAPIWithCertificateAuthenticationOnly(t *testing.T) {
	t.Parallel()
	s := prepare(t)
	s.Start("security.login=none", "security.admin-port=protected")
	s.says(s.apiAs(s.tls("app"))("POST", "/topics", `{"name":"t"}`), "201 Created")
}
