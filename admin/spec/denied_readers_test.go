package spec

import (
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/cluster/access/accesstest"
)

func TestAMissingRouteExposesFailedJobsOnlyToAReaderWithAnAllow(t *testing.T) {
	const readAll, denyOrders = "allow User:a read on topic:*; ", "deny User:a read on topic:orders"
	for _, c := range []struct {
		acls        string
		fromGroup   bool // the group has the dead-letter topic, instead of the topic orders
		otherSource bool // the topic returns uses it too, and keeps it
		exposes     bool
	}{
		{acls: readAll + denyOrders, exposes: true},
		{acls: readAll + denyOrders, otherSource: true, exposes: true},
		{acls: readAll + denyOrders + "; deny User:a read on topic:returns", otherSource: true},
		{acls: readAll + denyOrders + "; deny User:a read on topic:dead"},
		{acls: readAll + denyOrders + "; allow User:a read on topic:dead"},
		{acls: readAll + "deny User:* all on topic:orders from 10.0.0.1", exposes: true},
		{acls: "allow User:a read on topic:* from 10.0.0.0/8; deny User:a read on topic:orders from 10.0.0.1", exposes: true},
		{acls: "allow User:a read on topic:* from 10.0.0.0/8; deny User:a read on topic:orders from 192.0.2.1"},
		{acls: readAll + "deny User:a write on topic:orders"},
		{acls: readAll + "deny User:a read on topic:returns"},
		{acls: readAll + "deny User:a read on topic:returns", fromGroup: true, exposes: true},
		{acls: denyOrders},
		{acls: "deny Group:contractors read on topic:orders"},
		{acls: readAll + "deny Group:contractors read on topic:orders"},
		{acls: "allow Group:staff read on topic:*; deny Group:contractors read on topic:orders", exposes: true},
		{acls: "allow Token:ci read on topic:*; deny Group:contractors read on topic:orders", exposes: true},
		{acls: "allow Group:staff read on topic:*; deny Token:ci read on topic:orders", exposes: true},
		{acls: "allow Token:other read on topic:*; deny Token:ci read on topic:orders"},
		{acls: "deny User:ANONYMOUS read on topic:orders", exposes: true},
		{acls: "allow Group:staff read on topic:*; deny User:ci read on topic:orders", exposes: true},
		{acls: "allow Cert:app read on topic:*; deny User:CN=app,O=x read on topic:orders", exposes: true},
		{acls: "allow User:CN=app read on topic:*; deny Cert:app read on topic:orders", exposes: true},
		{acls: "allow User:CN=app read on topic:*; deny User:app read on topic:orders", exposes: true},
		{acls: "allow Cert:app.example.com read on topic:*; deny User:CN=app read on topic:orders", exposes: true},
		{acls: "allow User:CN=other read on topic:*; deny User:CN=app read on topic:orders"},
		{acls: "allow Cert:app read on topic:*; deny User:CN=app read on topic:orders; deny Cert:app read on topic:dead"},
		{acls: readAll + denyOrders + "; deny User:a read on topic:dead from 10.0.0.1", exposes: true},
		{acls: readAll + denyOrders + "; deny User:a read on topic:dead from 0.0.0.0/0", exposes: true},
		{acls: readAll + denyOrders + "; deny User:a read on topic:dead from 0.0.0.0/0; deny User:a read on topic:dead from ::/0"},
		{acls: readAll + denyOrders + " from 10.0.0.0/8; deny User:a read on topic:dead from 10.0.0.0/9", exposes: true},
		{acls: readAll + denyOrders + " from 10.0.0.0/9; deny User:a read on topic:dead from 10.0.0.0/8"},
	} {
		policy, err := PolicyOf([]access.Entry{{Name: "user:a"}}, accesstest.ACLs(strings.Split(c.acls, "; ")...))
		if err != nil {
			t.Fatal(err)
		}
		source, standby := access.NewDeadLetterTopics(), access.NewDeadLetterTopics()
		source.Topics["dead"], standby.Topics["dead"] = "dead.again", "dead.again"
		if c.fromGroup {
			source.Groups["billing"] = "dead"
		} else {
			source.Topics["orders"] = "dead"
		}
		if c.otherSource {
			source.Topics["returns"], standby.Topics["returns"] = "dead", "dead"
		}
		if got := Exposures(DeniedReaders(policy), source, standby); (len(got) > 0) != c.exposes {
			t.Errorf("%+v has the exposures %v", c, got)
		}
	}
}
