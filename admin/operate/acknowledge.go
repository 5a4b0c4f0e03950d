package operate

import (
	"context"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/admin/alert"
	"github.com/pulsemq/pulsemq/admin/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// AcknowledgeAlert clears an alert about lost data on every node that responds, and returns what it
// has cleared. The subject is a group or a node ID, or "" for all of them.
func AcknowledgeAlert(ctx context.Context, a *pulsemq.Admin, name, subject string) ([]alert.Finding, error) {
	if _, err := alert.FindLoss(name); err != nil {
		return nil, Inputf("%v", err)
	}
	responses, err := askAll[report.Status](ctx, a, report.OfStatus, nil)
	if err != nil {
		return nil, err
	}
	selected := func(statuses ...report.Status) []alert.Finding {
		return slices.DeleteFunc(alert.Judge(statuses), func(f alert.Finding) bool {
			return f.Alert != name || subject != "" && f.Subject != subject
		})
	}
	var statuses []report.Status
	for _, one := range responses {
		statuses = append(statuses, one.document)
		for _, f := range selected(one.document) {
			if _, err := a.AcknowledgeAlert(ctx, one.NodeID, name, f.Subject); err != nil {
				return nil, fmt.Errorf("node %d: %w", one.NodeID, err)
			}
		}
	}
	return selected(statuses...), nil
}
