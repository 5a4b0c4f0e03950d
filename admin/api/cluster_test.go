package api

import (
	"testing"

	"github.com/pulsemq/pulsemq/tools/process"
	"github.com/pulsemq/pulsemq/tools/process/processtest"
)

func TestAClusterIsAddedUpChangedAndLosesANode(t *testing.T) {
	t.Parallel()
	c := must(process.NewCluster(processtest.Broker(t), t.TempDir(), 3, process.Small...))
	defer c.Destroy()
	must(0, c.Start())
	u := userOf(t, c.Nodes[0].Process)
	u.await(`POST /topics {"name":"t","partitions":6,"replicas":3}`, "(201|409)")
	u.await("GET /overview", `200 .*"name":"t","partitions":6,`)
	u.await("GET /brokers/3/restart", `200 {"ok":true`)
	u.expect("GET /cluster/partitions?topic=t&limit=1&after=t,00003",
		`200 {"items":\[{"topic":"t","partition":4,.*"next":"t,00004"`)

	// An election may have moved node 3's leaders, and after a pause, nodes briefly appear down.
	u.await(`POST /topics/t/partitions/0/transfer-leader {"to":3,"execute":true}`, "200")
	u.await("POST /brokers/3/drain {}", `200 .*"leader":3,"next_leader":[12].*"executed":false`)
	u.expect("GET /cluster", `200 (.*"state":"active"){3}`)
	u.expect(`POST /brokers/3/drain {"execute":true}`, "200")
	u.await("GET /cluster", `200 .*"leads":0,"replicas":6,"state":"draining"`)
	u.expect(`POST /brokers/3/undrain {"execute":true}`, "200")
	u.await("GET /cluster", `200 (.*"leads":2,"replicas":6,"state":"active"){3}`)
	u.expect("POST /cluster/balance {}", "200")
	u.expect("POST /brokers/3/decommission {}", "422 .*add a node first")
	u.await(`POST /topics/t/partitions/0/transfer-leader {"to":2,"execute":true}`, "200")
	u.expect(`POST /topics/t/partitions/0/transfer-leader {"to":9}`, "422")

	u.expect(`POST /topics {"name":"one","replicas":1}`, "201")
	u.expect(`POST /topics/one/replicas {"replicas":2,"execute":true}`, "200")
	u.await("GET /cluster/partitions?topic=one", `200 .*"in_sync":\[.,.\]`)
	u.await(`POST /topics/one/partitions/0/move {"to":[2,1],"execute":true}`, "200")
	u.await("GET /cluster/partitions?topic=one", `200 .*"replicas":\[1,2\]`)

	u.expect(`POST /topics {"name":"lone","partitions":1,"replicas":1}`, "201")
	u.await(`POST /topics/lone/partitions/0/move {"to":[3],"execute":true}`, "200")
	u.await("GET /cluster/partitions?topic=lone", `200 .*"replicas":\[3\]`)
	u.await(`POST /topics/t/messages {"messages":[{"value":"job"}]}`, "20[01]")
	u.await(`POST /groups/g/lease {"topic":"t","wait_seconds":5}`, `200 .*"job"`)

	c.Nodes[2].Destroy()
	u.await("GET /groups/g", `200 .*"topic":"t".*"queue":.*"missing":"[^"]*node 3 is not responding`)
	u.await("DELETE /topics/lone?execute=true", "(200|404)")
	u.await("GET /cluster/partitions?unhealthy=true", `200 (.*"in_sync":\[1,2\]){6}`)
	u.await("POST /brokers/3/replace {}", "200")
	u.await("GET /health", `503 .*"Node 3 is down"`)
	u.await("GET /brokers/2/restart", `200 {"ok":false`)
}
