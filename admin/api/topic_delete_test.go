package api

import "testing"

func TestADryRunFailsForADeadLetterTopicThatIsInUse(t *testing.T) {
	u := newUser(t)
	const inUse = "422 .*in use as a dead-letter topic"
	u.expect(`POST /topics {"name":"dead"}`, "201")
	u.expect(`POST /topics {"name":"t","settings":{"dead.letter.topic":"dead"}}`, "201")
	u.expect("DELETE /topics/dead", inUse)
	u.expect("DELETE /topics/t?execute=true", "200")
	u.expect("DELETE /topics/dead", "200")
	u.expect(`PATCH /groups/g/settings {"set":{"dead.letter.topic":"dead"}}`, "204")
	u.expect("DELETE /topics/dead", inUse)
}
