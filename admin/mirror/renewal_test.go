package mirror

import (
	"regexp"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestAnIdleGroupExpiresAtTheDestinationOnlyIfTheSourceHasDeletedIt(t *testing.T) {
	node := processtest.Start(t, "offsets.retention=8s")
	source, destination := startFixture(t), connect(t, node)
	source.create("orders", 1)
	source.produce("orders", 0, "a")
	source.commit("idle", "orders", 1)
	runMirror(source, destination, Options{})
	destination.awaitCommitted("idle", "orders", 1)
	for _, group := range []string{"deleted-first", "deleted-next"} { // together they take twice the retention
		source.commit(group, "orders", 1)
		destination.awaitCommitted(group, "orders", 1)
		must(t, source.admin.DeleteGroup(source.ctx, group))
		destination.awaitCommitted(group, "orders", -1)
	}
	expired := strings.Join(regexp.MustCompile("deleted groups and their offsets.*").FindAllString(node.Logged(), -1), "\n")
	if !strings.Contains(expired, "deleted-first") || strings.Contains(expired, `"idle"`) {
		t.Errorf("want only the deleted groups to expire, got:\n%s", expired)
	}
}
