package api

import (
	"cmp"
	"crypto/x509"
	"encoding/base64"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/netio/secure/certgen"
	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// everyRequest is a valid one for each route that acts at the broker, by the operation's id.
func everyRequest() map[string]string {
	bodies := map[string]string{"createTopic": `{"name":"n"}`, "trimTopic": `{"before":"end"}`,
		"produce": `{"messages":[{}]}`, "leaseJobs": `{"topic":"t"}`,
		"settleJobs": `{"jobs":[{"receipt":"r","outcome":"ack"}]}`,
		"seekGroup":  `{"topic":"t","to":"end"}`, "setReplicas": `{"replicas":1}`,
		"movePartition": `{"to":[1]}`, "transferLeader": `{"to":1}`, "createUser": `{"name":"n"}`,
		"createRole": `{"name":"n"}`, "alterPrincipal": `{"grant":["role:admin"]}`,
		"cancelScheduled": `{"id":"i","execute":true}`, "alterQueue": `{"set":{"max.rate":"1"}}`,
		"setSchedule": `{"name":"s","cron":"@yearly","message":{}}`, "createQueue": `{"name":"n"}`,
		"alterACLs": `{"create":[{"principal":"User:n","effect":"allow","operation":"all","resource":"cluster"}]}`,
		"retryNow":  `{"all":true}`, "cancelRetries": `{"all":true}`, "runScheduled": `{"id":"i"}`,
		"retryFailedJobs": `{"all":true}`, "discardFailedJobs": `{"all":true}`,
		"balanceShards": `{"action":"off"}`}
	names := strings.NewReplacer(Prefix, "", "{topic}", "t", "{group}", "g", "{partition}", "0",
		"{schedule}", "s", "{alert}", "JobsDeleted", "{user}", "viewer", "{principal}", "user:viewer",
		"{offset}", "0", "{node}", "1", "{id}", "1.0.0.1", "/history",
		"/history?series=pulsemq_connections")
	requests := map[string]string{}
	for pattern, op := range described().operations {
		if id := op.OperationID; id != "logIn" && id != "logOut" && op.Tags[0] != "sso" {
			if requests[id] = names.Replace(pattern); op.RequestBody != nil {
				requests[id] += " " + cmp.Or(bodies[id], "{}")
			}
		}
	}
	return requests
}

// showRecords are the routes that show what records hold.
var showRecords = []string{"searchMessages", "getValue", "tail", "countReasons", "listScheduled",
	"getSchedule", "countKeys", "listDeadLetters", "searchJob", "listFailedJobs"}

func TestReadOnlyPortHidesRecordsAndRejectsChanges(t *testing.T) {
	t.Parallel()
	u := userOf(t, processtest.Start(t, "admin.anonymous=view"))
	for id, request := range everyRequest() {
		want := "403"
		if strings.HasPrefix(request, "GET") && !slices.Contains(showRecords, id) &&
			id != "getReplay" && id != "getAccess" && id != "listQuotas" && id != "listACLs" {
			want = "(200|404)"
		}
		u.expect(request, want)
	}
	// A broker without logins proves none.
	u.with("Authorization", "Basic YTpi").expect(`POST /topics {"name":"n"}`, "401")
	u.with("Authorization", "Bearer a").expect(`POST /topics {"name":"n"}`, "401")
	u.expect(`POST /session {"user":"a","secret":"b"}`, `401 .*"detail":"[^W]`) // not "Wrong user"
}

func TestCrossSiteRequestsAreRejected(t *testing.T) {
	t.Parallel()
	u := userOf(t, processtest.Start(t, "admin.allowed-hosts=a.test, mq.test"))
	u.with("Sec-Fetch-Site", "cross-site").expect(`POST /topics {"name":"n"}`, "403")
	u.with("Origin", "http://other.test").expect(`POST /topics {"name":"n"}`, "403")
	u.with("Sec-Fetch-Site", "same-origin").expect(`POST /topics {"name":"n"}`, "201")
	u.api.Base = strings.TrimSuffix(u.api.Base, Prefix)
	for host, status := range map[string]string{"other.test:9080": "403",
		"localhost.other.test": "403",
		"MQ.test:1":            "200", "localhost": "200", "[::1]:9080": "200"} {
		u.with("Host", host).expect("GET "+Prefix+"/topics", status)
		u.with("Host", host).expect("GET /metrics", "200")
	}
}

const secret = "a secret of more than twenty letters"

// withLogins is a stranger at a broker whose administrator is ops.
func withLogins(t *testing.T) *user {
	file := filepath.Join(t.TempDir(), "admin")
	must(0, os.WriteFile(file, []byte("ops:"+secret), 0o600))
	return userOf(t, processtest.Start(t, "security.admin-file="+file))
}

func (u *user) as(name, secret string) *user {
	return u.with("Authorization",
		"Basic "+base64.StdEncoding.EncodeToString([]byte(name+":"+secret)))
}

func TestUserLifecycle(t *testing.T) {
	t.Parallel()
	ops := withLogins(t).as("ops", secret)
	const send, change = `POST /topics/t/messages {"messages":[{}]}`, "PATCH /principals/user:shop "
	ops.expect(`POST /topics {"name":"t"}`, "201")
	ops.expect("GET /events", `200 .*"topic":"t","user":"user:ops"`)
	ops.expect(`POST /roles {"name":"writer"}`, "201")
	ops.expect(`PATCH /principals/role:writer {"grant":["produce on topic:t*"]}`, "204")
	ops.expect(`PATCH /principals/cert:spiffe:%2F%2Fa%2Fb {"grant":["role:writer"]}`, "204")
	ops.expect("GET /access", `200 .*"cert:spiffe://a/b".*"text":"produce on topic:t\*"`)
	shop := ops.as("shop",
		decode[Secret](ops, `POST /users {"name":"shop","roles":["role:writer"]}`).Secret)
	ops.expect(`POST /users {"name":"shop"}`, "422")
	ops.expect(change+`{"revoke":["role:writer"],"grant":["fly on topic:t"]}`,
		"422 .*unknown permission")
	ops.expect("POST /users/shop/rotate {}", `200 {"executed":false}`)
	ops.expect("DELETE /principals/user:shop", `200 .*"executed":false`)
	shop.expect(send, "200")

	renewed := ops.as("shop", decode[Secret](ops,
		`POST /users/shop/rotate {"keep_old_seconds":3600,"execute":true}`).Secret)
	shop.expect(send, "200")
	renewed.expect(send, "200")
	ops.expect(change+`{"revoke":["role:writer"]}`, "204")
	shop.expect(send, "403")
	ops.expect(change+`{"disabled":true}`, "204")
	shop.await("GET /topics", "401", `200 ^{"items":\[\]}`)
	ops.expect(change+`{"disabled":false}`, "204")
	shop.expect("GET /topics", "200")
	ops.expect("DELETE /principals/user:shop?execute=true", "200")
	shop.await("GET /topics", "401", `200 ^{"items":\[\]}`)
	ops.expect("DELETE /principals/user:shop", "404")

	// Who ends its own login is still told the new secret.
	own := decode[Secret](ops, `POST /users/ops/rotate {"execute":true}`)
	ops.as("ops", own.Secret).expect("GET /topics", "200")
}

func TestAuthenticatedCallersUseTheirOwnPermissions(t *testing.T) {
	t.Parallel()
	u := withLogins(t)
	as := u.as
	client := processtest.Connect(t, u.brokers, pulsemq.ClientUser("ops", secret))
	must(client.Admin().CreateUser(t.Context(), "viewer", secret, "role:viewer"))
	must(client.Admin().CreateUser(t.Context(), "nobody", secret))
	ops, viewer, nobody := as("ops", secret), as("viewer", secret), as("nobody", secret)
	ops.expect(`POST /topics {"name":"t"}`, "201")
	ops.produce("t", "confidential")
	ops.expect(everyRequest()["setSchedule"], "200")
	ops.expect("GET /access", `200 {"caller":"user:ops","complete":true,.*"user:viewer"`)
	ops.expect("GET /access", `200 .*"caller_grants":.*"right":"secure"`)

	const wrong = `401 .*"detail":"Wrong user name or password","code":"UNAUTHENTICATED"`
	as("ops", "another").expect("GET /topics", wrong)
	u.expect(`POST /session {"user":"ops","secret":"another"}`, wrong)
	// A stranger's body is not decoded, but for a short one that logs in.
	u.expect("POST /topics {malformed", "401")
	as("ops", "another").expect("POST /topics {malformed", "401")
	u.expect(`POST /session {"token":"`+strings.Repeat("a", loginBytesMax)+`"}`, "413")
	nobody.expect(`POST /topics/t/messages {"messages":[1e999`+
		strings.Repeat(",{}", bodyTokensMax/2)+"]}", "4.*split it into several requests")
	for id, request := range everyRequest() {
		u.expect(request, "401")
		switch id {
		case "getSession", "getAccess":
		case "getRemote":
			nobody.expect(request, `200 {"mode":"","nodes":\[\],"topics":\[\],`)
		case "tail":
			viewer.expect(request, "(?s)(403|200.*event: problem.*NOT_ALLOWED)")
		case "searchMessages", "getValue", "countReasons", "replay", "leaseJobs", "produce",
			"createTopic", "alterTopic", "verifyTopic", "balance", "balanceShards", "drainNode", "undrainNode",
			"decommissionNode", "replaceNode", "setReplicas", "movePartition", "transferLeader",
			"createUser", "createRole", "rotateSecret", "alterPrincipal", "deletePrincipal", "listACLs", "alterACLs",
			"listScheduled", "getSchedule", "cancelScheduled", "runScheduled", "setSchedule", "alterQueue",
			"countKeys", "createQueue", "flushRemote", "flushTopicRemote", "verifyTopicRemote":
			viewer.expect(request, "403")
		default:
			nobody.expect(request, `(40[349]|200 {"items":\[\]})`)
		}
	}
	viewer.expect("DELETE /topics/t?execute=true", "403")
	viewer.expect("GET /connections", `200 .*"user":"user:viewer"`)

	logIn := func() *user {
		r := u.try(`POST /session {"user":"viewer","secret":"` + secret + `"}`)
		return u.with("Cookie", "pulsemq="+must(http.ParseSetCookie(r.Header.Get("Set-Cookie"))).Value)
	}
	leaves, stays := logIn(), logIn()
	leaves.expect("DELETE /session", "204")
	leaves.expect("GET /session", "401")
	stays.expect("GET /session", `200 {"logged_in":true,"user":"viewer"`)
	must(0, client.Admin().RotateSecret(t.Context(), "viewer", pulsemq.NewSecret(), 0))
	stays.await("GET /session", "401", `200 "user":"viewer"`)
	viewer.await("GET /overview", "401", `200 "name":"t"`)
}

func TestTheAPIReachesItsBrokerWithTLSAndBehindAMappedPort(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	files := certgen.FilesOf(dir, "broker")
	must(0, must(certgen.OpenCA(dir)).Issue(files, []string{"mq.test"}, 10*time.Minute,
		x509.ExtKeyUsageServerAuth))
	_, outside, _ := net.SplitHostPort(must(process.FreeAddress()))
	u := userOf(t, processtest.Start(t, "tls.cert-file="+files.Cert, "tls.key-file="+files.Key,
		"network.advertised-port="+outside))
	u.expect("GET /health", `200 .*"alarm":"CertificateExpires"`)
	u.expect(`POST /topics {"name":"t"}`, "201")
	u.produce("t", "a")
	u.expect("GET /topics/t/messages", `200 .*"value":"a"`)
}
