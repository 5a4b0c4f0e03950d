package api

import (
	"cmp"
	"crypto/x509"
	"encoding/base64"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/netio/secure"
	"github.com/pulsemq/pulsemq/tools/process"
)

// everyRequest is a valid one for each route that acts at the broker, by the operation's id.
func everyRequest() map[string]string {
	bodies := map[string]string{"createTopic": `{"name":"n"}`, "trimTopic": `{"before":"end"}`,
		"produce": `{"messages":[{}]}`, "leaseJobs": `{"topic":"t"}`,
		"settleJobs": `{"jobs":[{"receipt":"r","outcome":"ack"}]}`,
		"seekGroup":  `{"topic":"t","to":"end"}`}
	names := strings.NewReplacer(Prefix, "", "{topic}", "t", "{group}", "g", "{partition}", "0",
		"{offset}", "0", "{node}", "1", "{id}", "1.0.0.1", "/history",
		"/history?series=pulsemq_connections")
	requests := map[string]string{}
	for pattern, op := range described().operations {
		if id := op.OperationID; id != "logIn" && id != "logOut" {
			if requests[id] = names.Replace(pattern); op.RequestBody != nil {
				requests[id] += " " + cmp.Or(bodies[id], "{}")
			}
		}
	}
	return requests
}

// showRecords are the routes that show what records hold.
var showRecords = []string{"searchMessages", "getValue", "tail", "countReasons"}

func TestAPortForViewingShowsNoRecordsAndChangesNothing(t *testing.T) {
	t.Parallel()
	u := userOf(t, startBroker(t, "admin.anonymous=view"))
	for id, request := range everyRequest() {
		want := "403"
		if strings.HasPrefix(request, "GET") && !slices.Contains(showRecords, id) &&
			id != "getReplay" && id != "getAccess" {
			want = "(200|404)"
		}
		u.expect(request, want)
	}
	// A broker without logins proves none.
	u.with("Authorization", "Basic YTpi").expect(`POST /topics {"name":"n"}`, "401")
	u.with("Authorization", "Bearer a").expect(`POST /topics {"name":"n"}`, "401")
	u.expect(`POST /session {"user":"a","secret":"b"}`, "401")
}

func TestPagesOfOtherSitesAreKeptOut(t *testing.T) {
	t.Parallel()
	u := userOf(t, startBroker(t, "admin.allowed-hosts=a.test, mq.test"))
	u.with("Sec-Fetch-Site", "cross-site").expect(`POST /topics {"name":"n"}`, "403")
	u.with("Origin", "http://other.test").expect(`POST /topics {"name":"n"}`, "403")
	u.with("Sec-Fetch-Site", "same-origin").expect(`POST /topics {"name":"n"}`, "201")
	u.base = strings.TrimSuffix(u.base, Prefix)
	for host, status := range map[string]string{"other.test:9080": "403",
		"localhost.other.test": "403",
		"MQ.test:1":            "200", "localhost": "200", "[::1]:9080": "200"} {
		u.with("Host", host).expect("GET "+Prefix+"/topics", status)
		u.with("Host", host).expect("GET /metrics", "200")
	}
}

func TestWithLoginsTheCallersOwnRightsDecide(t *testing.T) {
	t.Parallel()
	const secret = "a secret of more than twenty letters"
	file := filepath.Join(t.TempDir(), "admin")
	must(0, os.WriteFile(file, []byte("ops:"+secret), 0o600))
	u := userOf(t, startBroker(t, "security.admin-file="+file))
	as := func(name, secret string) *user {
		return u.with("Authorization",
			"Basic "+base64.StdEncoding.EncodeToString([]byte(name+":"+secret)))
	}
	client := must(pulsemq.Connect(t.Context(), u.brokers, pulsemq.ClientUser("ops", secret)))
	defer client.Close()
	must(client.Admin().CreateUser(t.Context(), "viewer", secret, "role:viewer"))
	must(client.Admin().CreateUser(t.Context(), "nobody", secret))
	ops, viewer, nobody := as("ops", secret), as("viewer", secret), as("nobody", secret)
	ops.expect(`POST /topics {"name":"t"}`, "201")
	ops.produce("t", "confidential")
	ops.expect("GET /access", `200 {"caller":"user:ops","complete":true,.*"user:viewer"`)

	as("ops", "another").expect("GET /topics", "401")
	// A stranger's body is not decoded, but for a short one that logs in.
	u.expect("POST /topics {malformed", "401")
	as("ops", "another").expect("POST /topics {malformed", "401")
	u.expect(`POST /session {"token":"`+strings.Repeat("a", loginBytesMax)+`"}`, "413")
	nobody.expect(`POST /topics/t/messages {"messages":[1e999`+
		strings.Repeat(",{}", bodyTokensMax/2)+"]}", "4.*send several requests")
	for id, request := range everyRequest() {
		u.expect(request, "401")
		switch id {
		case "getSession", "getAccess":
		case "tail":
			viewer.expect(request, "(?s)(403|200.*event: problem.*NOT_ALLOWED)")
		case "searchMessages", "getValue", "countReasons", "replay", "leaseJobs", "produce",
			"createTopic", "alterTopic", "verifyTopic":
			viewer.expect(request, "403")
		default:
			nobody.expect(request, `(40[349]|200 {"items":\[\]})`)
		}
	}
	viewer.expect("DELETE /topics/t?execute=true", "403")
	viewer.expect("GET /connections", `200 .*"user":"user:viewer"`)

	logIn := func() *user {
		answer := u.open(`POST /session {"user":"viewer","secret":"` + secret + `"}`)
		defer answer.Body.Close()
		return u.with("Cookie", "pulsemq="+answer.Cookies()[0].Value)
	}
	leaves, stays := logIn(), logIn()
	leaves.expect("DELETE /session", "204")
	leaves.expect("GET /session", "401")
	stays.expect("GET /session", `200 {"logged_in":true,"user":"viewer"`)
	must(0, client.Admin().RotateSecret(t.Context(), "viewer", pulsemq.NewSecret(), 0))
	stays.await("GET /session", "401")
	viewer.await("GET /overview", "401")
}

func TestTheAPIReachesItsBrokerWithTLSAndBehindAMappedPort(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	files := secure.FilesOf(folder, "broker")
	must(0, must(secure.OpenAuthority(folder)).Issue(files, []string{"mq.test"}, time.Hour,
		x509.ExtKeyUsageServerAuth))
	_, outside, _ := net.SplitHostPort(must(process.FreeAddress()))
	u := userOf(t, startBroker(t, "tls.cert-file="+files.Cert, "tls.key-file="+files.Key,
		"network.advertised-port="+outside))
	u.expect("GET /health", `200 .*"alarm":"CertificateExpires"`)
	u.expect(`POST /topics {"name":"t"}`, "201")
	u.produce("t", "a")
	u.expect("GET /topics/t/messages", `200 .*"value":"a"`)
}
