package api

import "testing"

func TestAHarmfulChangeNeedsConfirmation(t *testing.T) {
	u := newUser(t)
	u.expect(`POST /queues {"name":"t","partitions":1,"group":"g"}`, "201")
	u.expect(`PATCH /topics/t {"set":{"message.ttl.ms":"1d"}}`, "200")
	u.produce("t", "a", "b", "c")

	u.expect(`PATCH /topics/t {"set":{"message.ttl.ms":"1h"}}`,
		`409 .*"detail":"The change would .* 3 unfinished jobs expire sooner\.","code":"UNCONFIRMED_DATA_LOSS","hint":".*\?allow_data_loss=true`)
	u.expect(`PATCH /topics/t {"set":{"message.ttl.ms":"1h"},"dry_run":true}`, `200 .*"data_loss":"the change would .* 3 unfinished jobs`)
	u.expect("GET /topics/t", `200 .*"key":"message.ttl.ms","value":"1d"`)
	u.expect(`PATCH /topics/t?allow_data_loss=true {"set":{"message.ttl.ms":"1h"}}`, "200")
	u.expect("GET /topics/t", `200 .*"key":"message.ttl.ms","value":"1h"`)

	u.expect(`PATCH /groups/g/settings {"set":{"filter":"key=1"}}`, `409 .*"detail":"The change would skip up to 3 unfinished jobs\."`)
	u.expect(`PATCH /groups/g/settings?allow_data_loss=true {"set":{"filter":"key=1"}}`, "204")
}
