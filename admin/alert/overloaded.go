package alert

import (
	"fmt"
	"strings"

	"github.com/pulsemq/pulsemq/admin/history"
	"github.com/pulsemq/pulsemq/admin/report"
	"github.com/pulsemq/pulsemq/admin/words"
)

var overloaded = condition{increase, `pulsemq_request_failures_total{code="OVERLOADED"}`, 5, ">", 0}

// IsOverloaded reports whether the Overloaded alert fires for the node that has this history.
func IsOverloaded(h *history.Store) bool {
	return overloaded.holds(overloaded.measure(h, overloaded.key()))
}

// unsentResponses names the connections that hold the most memory on a node.
func unsentResponses(s *report.Status, node string) string {
	if fmt.Sprint(s.Broker.Node) != node || len(s.Holders) == 0 {
		return ""
	}
	var list []string
	for _, c := range s.Holders {
		list = append(list, fmt.Sprintf("%s (%s at %s, %s)", c.ID, Quote(fmt.Sprintf("%.40s", c.Name)), c.Address, words.Bytes(float64(c.BytesWaiting))))
	}
	return "the connections with the most unsent data are " + strings.Join(list, ", ")
}
