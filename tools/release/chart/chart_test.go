package chart

import (
	"context"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/bench/link"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/secure/certgen"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/proto/sasl"
)

// issue writes a Secret as cert-manager does, with a CA of its own.
func (r *release) issue(secret string, names ...string) {
	dir := r.secret(secretKey{Name: secret})
	authority := must(certgen.OpenCA(filepath.Join(r.dir, secret+"-ca")))
	r.write(filepath.Join("secrets", secret, "ca.crt"), string(must(os.ReadFile(authority.Cert))))
	check(authority.Issue(certgen.Files{Cert: dir + "/tls.crt", Key: dir + "/tls.key"}, names,
		90*core.Day, x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth))
}

// createAdministrator follows the chart's notes, and returns a function that runs pulsectl as that
// user. The flags say how to connect.
func (r *release) createAdministrator(flags ...string) func(input, command string) string {
	pulsectl, password := filepath.Join(r.programs, "pulsectl"), filepath.Join(r.dir, "password")
	r.run("", pulsectl, "--brokers", "unix:"+r.claim(0)+"/admin.sock", "user", "create", "ops",
		"--admin", "--save", password)
	return func(input, command string) string {
		r.Helper()
		return r.run(input, pulsectl, slices.Concat(strings.Fields(command), flags,
			[]string{"--user", "ops", "--secret-file", password, "--timeout", "1m"})...)
	}
}

// get requests a page from a pod as Prometheus would, with the ServiceMonitor's settings.
func (r *release) get(i int, path string) string {
	e := r.objects["ServiceMonitor"].Spec.Endpoints[0]
	token := string(must(os.ReadFile(r.secret(e.Authorization.Credentials))))
	arguments := []string{"--noproxy", "*", "-sS", "-H", "Authorization: Bearer " + token}
	host := podIP(i)
	if e.Scheme == "https" {
		host = e.TLSConfig.ServerName
		arguments = append(arguments, "--cacert", r.secret(e.TLSConfig.CA.Secret),
			"--resolve", host+":9080:"+podIP(i))
	}
	return r.run("", "curl", append(arguments, e.Scheme+"://"+host+":9080"+path)...)
}

func (r *release) expect(got, want string) {
	r.Helper()
	if !strings.Contains(got, want) {
		r.Fatalf("got %.2000s\nwant %s", got, want)
	}
}

func TestScalingWithCertManagerSecrets(t *testing.T) {
	r := newRelease(t, "tls.secret=clients", "tls.nodeSecret=nodes", "monitoring.serviceMonitor=true")
	r.issue("clients", service, "*."+domain)
	r.issue("nodes", "node-*")
	r.upgrade()
	ca := r.secret(secretKey{"clients", "ca.crt"})
	ctl := r.createAdministrator("--brokers", "mqs://"+service+":9090", "--ca", ca)
	ctl("", "topic create orders --partitions 6")

	r.values = append(r.values, "clustered=true") // the first step makes the standalone broker a node
	for step, replicas := range []int{1, 3, 5, 3, 1, 3} {
		t.Logf("scaling to %d", replicas)
		if replicas == 1 && step > 0 {
			ctl("", "topic alter orders --replicas 1 --wait")
		}
		for node := len(r.pods); node > replicas; node-- {
			ctl("", fmt.Sprintf("cluster decommission %d --execute", node))
		}
		r.upgrade(fmt.Sprint("replicas=", replicas))
		for i := replicas; i < podsMax; i++ {
			check(os.RemoveAll(r.claim(i)))
		}
		ctl("", "cluster health --exit-when-healthy")
		r.expect(ctl("", "cluster health -o json"), fmt.Sprintf(`"nodes":%d,`, replicas))

		// The group continues where it was, and the topic has all earlier messages.
		message := fmt.Sprintf("step %d\n", step)
		ctl(message, "produce orders")
		r.expect(ctl("", "consume orders -g billing --from start -n 1"), message)
		if got := strings.Count(ctl("", "consume orders --from start"), "\n"); got != step+1 {
			t.Fatalf("the topic has %d messages, want %d", got, step+1)
		}
		for i := range replicas {
			r.expect(r.get(i, "/metrics"), "pulsemq_connections")
		}
	}
	r.expect(r.get(0, "/config"), "invalid token")
}

// The nodes start without TLS, as they did by default until 0.10.
func TestARunningClusterGetsTheGeneratedCertificate(t *testing.T) {
	r := newRelease(t, "replicas=3")
	r.upgrade(`config.network\.plaintext=true`)
	ctl := r.createAdministrator("--brokers", service+":9090")
	ctl("", "topic create orders")
	for _, mode := range []string{"optional", "required"} {
		r.upgrade(`config.cluster\.tls-mode=` + mode)
		ctl("", "cluster health --exit-when-healthy")
		ctl(mode+"\n", "produce orders")
	}
	r.expect(ctl("", "consume orders --from start"), "optional\nrequired\n")
	for i, p := range r.pods {
		if strings.Contains(p.Logged(), "TLS between nodes") {
			t.Errorf("pod %d reports an open cluster port:\n%s", i, p.Said())
		}
	}
}

func TestANewClusterOfOneNodeStarts(t *testing.T) {
	r := newRelease(t, "clustered=true")
	r.upgrade()
	ctl := r.createAdministrator("--brokers", service+":9090")
	r.expect(ctl("", "cluster health -o json"), `"nodes":1,`)
}

func TestTheBrokerUsesTheBucketsSecret(t *testing.T) {
	r := newRelease(t, "remote.url=s3://archive/mq", "remote.secret=s3")
	var signed atomic.Bool
	bucket := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		if strings.HasPrefix(q.URL.Path, "/archive") && strings.Contains(q.Header.Get("Authorization"), "=chart-key/") {
			signed.Store(true)
		}
		w.WriteHeader(http.StatusForbidden)
	}))
	defer bucket.Close()
	// The kubelet makes a Secret's files readable by the pod's group.
	check(os.Chmod(r.write("secrets/s3/credentials",
		"[default]\naws_access_key_id = chart-key\naws_secret_access_key = chart-secret\n"), 0o440))
	r.upgrade("remote.endpoint=" + bucket.URL)
	ctl := r.createAdministrator("--brokers", service+":9090")
	ctl("", "topic create events --config remote.storage.enable=true")
	for deadline := time.Now().Add(waitMax); !signed.Load(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("the bucket gets no request with the Secret's key:\n%s", r.pods[0].Said())
		}
	}
}

// Tools that use helm template can't be stopped from raising replicas in one step. The new pods wait
// until the user deletes pod 0. This broker has no topics, and must keep its user.
func TestAStandaloneBrokerGrowsWhenItsPodIsDeleted(t *testing.T) {
	r := newRelease(t, "monitoring.serviceMonitor=true", "external.port=30090")
	r.upgrade()
	r.expect(r.get(0, "/metrics"), "pulsemq_connections")
	ctl := r.createAdministrator("--brokers", service+":9090")

	_, three := r.render("replicas=3")
	r.pods = append(r.pods, r.startPod(1, three), r.startPod(2, three))
	r.replacePod(0, three)
	r.upgrade("replicas=3")
	ctl("", "cluster health --exit-when-healthy")
	r.expect(ctl("", "cluster health -o json"), `"nodes":3,`)

	// Clients of the external listener are sent to each node's NodePort.
	password := strings.TrimSpace(string(must(os.ReadFile(filepath.Join(r.dir, "password")))))
	outside := must(link.Dial(link.WithSecurity(t.Context(), link.Security{Login: sasl.Secret("ops",
		func(context.Context) (string, error) { return password, nil })}), podIP(0)+":9190", "test"))
	defer outside.Close()
	var m proto.MetadataResponse
	check(outside.Call(t.Context(), &proto.MetadataRequest{}, &m))
	for i := range 3 {
		if b := m.Brokers[i]; b.Host != podIP(i) || int(b.Port) != 30091+i {
			t.Errorf("node %d is advertised as %s:%d, want %s:%d", i+1, b.Host, b.Port, podIP(i), 30091+i)
		}
	}
}
