package restore

import (
	"fmt"

	"github.com/pulsemq/pulsemq/proto"
)

// rackWarnings lists the preferred racks that a restore drops: the cluster's default, and the topics' own.
func (p *Plan) rackWarnings() (warnings []Warning) {
	const reason = "because racks belong to a cluster"
	if racks := p.Snapshot.State.Defaults().LeaderRacks; racks != "" {
		warnings = append(warnings, Warning{Partition: -1, Text: fmt.Sprintf(
			"The preferred racks (%s) are not restored, %s. If they still apply, run: pulsectl cluster prefer-racks %[1]s --execute",
			racks, reason)})
	}
	for _, t := range p.Topics {
		if racks := t.Overrides[proto.TopicConfigLeaderRacks]; racks != "" {
			warnings = append(warnings, Warning{Topic: t.Name, Partition: -1, Text: fmt.Sprintf(
				"Its leader.racks=%s is not restored, %s. Set it again if it still applies.", racks, reason)})
		}
	}
	return warnings
}
