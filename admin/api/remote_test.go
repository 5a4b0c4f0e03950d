package api

import "testing"

func TestATieredTopicIsFlushedAndVerified(t *testing.T) {
	u := newUser(t)
	u.expect("GET /remote", `200 {"mode":"unused",.*"topics":\[\],"inherited":\[\],"problems":\[\]}`)
	u.expect("POST /remote/flush {}", "422 .*no topic is tiered")
	u.expect("GET /topics/t/remote", "404 .*UNKNOWN_TOPIC")
	u.expect(`POST /topics {"name":"t","partitions":2,"settings":{"remote.storage.enable":"true"}}`, "201")
	u.produce("t", "a")
	u.expect("POST /remote/flush {}", `200 {"partitions":`)
	u.expect(`POST /topics/t/remote/flush {"wait":true}`, `200 {"partitions":2,"pending":0,"done":true}`)
	u.expect("GET /topics/t/remote", `200 {"mode":"active",.*"partition":1,"leader":1,"state":"ok",.*"restore_point":"20`)
	u.expect("GET /remote", `200 .*"topic":"t","enabled":true,"state":"ok",[^[]*"partition_count":2}`)
	u.expect(`POST /topics/t/remote/verify {"wait":true}`, `200 .*"done":true,.*"verified":"20.*"problems":\[\]`)
	u.expect(`POST /remote/resume {"execute":true}`, `200 {"fences":\[\],"executed":false}`)
	u.expect(`POST /topics/t/remote/resume {}`, `200 {"topic":"t","fences":\[\],"executed":false}`)
}
