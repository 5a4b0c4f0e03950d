package alert

import (
	"fmt"
	"strings"
)

// Loss describes an alert about lost data. Each broker stores how much its shards have lost
// since the alert was last acknowledged, and publishes that number as a gauge. The alert fires while
// the gauge is above 0.
type Loss struct {
	Gauge, Help string

	// signal is the name under which release 0.3 reports the losses of the last hour. The gauge takes
	// its place, so that the tools and brokers of both releases understand each other.
	signal string
}

// untilAcknowledged completes the definition of an alert about lost data.
func untilAcknowledged(loss Loss, a Alert) *Alert {
	a.Loss, a.when = &loss, positive(loss.Gauge)
	command := "pulsectl health ack " + a.Name
	if a.Scope == Group {
		command += " %s"
	}
	a.Next += " Then clear the alert with `" + command + "`."
	return &a
}

// signalOf returns the name of a condition's values in report.Signals.
func (a *Alert) signalOf(c condition) string {
	if a.Loss != nil {
		return a.Loss.signal
	}
	return c.signal()
}

// FindLoss returns the alert about lost data that has a name.
func FindLoss(name string) (*Alert, error) {
	var names []string
	for _, a := range Table {
		if a.Loss == nil {
			continue
		}
		if names = append(names, a.Name); a.Name == name {
			return a, nil
		}
	}
	return nil, fmt.Errorf("alert %.40q cannot be acknowledged: must be one of %s, because all other alerts clear automatically",
		name, strings.Join(names, ", "))
}
