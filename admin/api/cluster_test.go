package api

import (
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestClusterAPIAggregatesNodesAppliesChangesAndSurvivesANodeLoss(t *testing.T) {
	t.Parallel()
	c := processtest.StartCluster(t, 3)
	u := userOf(t, c.Nodes[0])
	settle := func() { c.Ctl.Run("cluster health --exit-when-healthy") }
	u.expect(`POST /topics {"name":"t","partitions":6,"replicas":3}`, "201")
	settle()
	// The overview adds up each node's last sample, which can be older than the partitions' elections.
	u.await("GET /overview", `200 .*"name":"t","partitions":6,`, `200 "leaders":[01],`)
	u.expect("GET /brokers/3/restart", `200 {"ok":true`)
	u.expect("GET /cluster/partitions?topic=t&limit=1&after=t,00003",
		`200 {"items":\[{"topic":"t","partition":4,.*"next":"t,00004"`)

	const threeNodes = `200 (.*"leads":[0-6],"replicas":6,"state":"(active|draining)"){3}`
	u.expect("POST /brokers/3/drain {}", `200 .*"leader":3,"next_leader":[12].*"executed":false`)
	u.expect("GET /cluster", `200 (.*"state":"active"){3}`)
	u.expect(`POST /brokers/3/drain {"execute":true}`, "200")
	u.await("GET /cluster", `200 "leads":0,"replicas":6,"state":"draining"`, threeNodes)
	u.expect(`POST /brokers/3/undrain {"execute":true}`, "200")
	u.await("GET /cluster", `200 (.*"leads":2,"replicas":6,"state":"active"){3}`, threeNodes)
	u.expect("POST /cluster/balance {}", "200")
	u.expect("POST /brokers/3/decommission {}", "422 .*add a node first")
	settle()
	u.expect(`POST /topics/t/partitions/0/transfer-leader {"to":2,"execute":true}`, "200")
	u.expect(`POST /topics/t/partitions/0/transfer-leader {"to":9}`, "422")

	const moving = `200 ^{"items":\[{"topic":"(one|lone)","partition":0,[^}]*"replicas":\[[1-3,]+\]`
	u.expect(`POST /topics {"name":"one","replicas":1}`, "201")
	u.expect(`POST /topics/one/replicas {"replicas":2,"execute":true}`, "200")
	u.await("GET /cluster/partitions?topic=one", `200 "in_sync":\[.,.\]`, moving)
	settle()
	u.expect(`POST /topics/one/partitions/0/move {"to":[2,1],"execute":true}`, "200")
	u.await("GET /cluster/partitions?topic=one", `200 "replicas":\[1,2\]`, moving)

	u.expect(`POST /topics {"name":"lone","partitions":1,"replicas":1}`, "201")
	u.expect(`POST /topics/lone/partitions/0/move {"to":[3],"execute":true}`, "200")
	u.await("GET /cluster/partitions?topic=lone", `200 "replicas":\[3\]`, moving)
	u.expect(`POST /topics/t/messages {"messages":[{"value":"job"}]}`, "200")
	u.expect(`POST /groups/g/lease {"topic":"t","wait_seconds":30}`, `200 .*"job"`)
	u.expect(`POST /topics/lone/messages {"messages":[{"value":"job"}]}`, "200")
	u.expect(`POST /groups/g/lease {"topic":"lone","wait_seconds":30}`, `200 .*"job"`)
	u.expect(`POST /groups/healthy/lease {"topic":"t","wait_seconds":30}`, `200 .*"job"`)

	if events := u.expect("GET /events", "200"); strings.Contains(events, `"missing":[`) {
		t.Errorf("the events of a healthy cluster are incomplete: %s", events)
	}

	const history = "GET /history?series=pulsemq_connections"
	if past := u.expect(history, "200"); strings.Contains(past, `"missing":[`) {
		t.Errorf("the history of a healthy cluster is incomplete: %s", past)
	}

	c.Nodes[2].Crash()
	u.expect("GET /events", `200 .*"a topic was created".*"missing":\["node 3 is not included: `)
	u.expect(history, `200 .*"missing":\["node 3 is not included: `)
	if past := u.expect(history+"&node=1", "200"); strings.Contains(past, `"missing":[`) {
		t.Errorf("the history of a running node is incomplete: %s", past)
	}
	u.await("GET /cluster/partitions?topic=t", `200 (.*"leader":[12],[^}]*"in_sync":\[1,2\]){6}`,
		`200 (.*"topic":"t","partition":[0-5],){6}`)
	partial := u.expect("GET /groups/g", `200 .*"topic":"t".*"queue":.*"missing":".*lone.. partition 0: node 3 is not responding`)
	if strings.Contains(partial, `"unfinished"`) {
		t.Errorf("an autoscaler gets a partial count: %s", partial)
	}
	if whole := u.expect("GET /groups/healthy", `200 .*"unfinished":1`); strings.Contains(whole, `"missing"`) {
		t.Errorf("a group that never used the offline topic is incomplete: %s", whole)
	}
	u.expect("GET /groups/healthy/dead", "200")
	u.expect("DELETE /topics/lone?execute=true", "200")
	u.expect("GET /cluster/partitions?unhealthy=true", `200 (.*"in_sync":\[1,2\]){6}`)
	u.await("GET /cluster", `200 "up":false`, `200 (.*"up":true){3}`)
	u.expect("POST /brokers/3/replace {}", "200")
	u.expect("GET /health", `503 .*"Node 3 is down"`)
	u.expect("GET /brokers/2/restart", `200 {"ok":false`)
}

func TestShardBalancingIsTurnedOffAndOn(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /cluster/balance-shards {"action":"off"}`, `200 .*"enabled":true,"configured":true,"displaced":0,"executed":false`)
	u.expect(`POST /cluster/balance-shards {"action":"reset","execute":true}`, `200 .*"enabled":false,.*"executed":true`)
	u.expect(`POST /cluster/balance-shards {"action":"on","node":1,"execute":true}`, `200 .*"enabled":true`)
	u.expect(`POST /cluster/balance-shards {"action":"pause"}`, `4\d\d .*reset`)
	u.expect(`POST /cluster/balance-shards {"action":"on","node":7}`, `4\d\d .*node 7 does not exist`)
}
