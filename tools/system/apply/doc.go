// Package apply runs generated cluster files through pulsectl diff and apply, against real brokers
// that have drifted from those files. It judges the brokers' behavior, and shares no code with the
// planner in admin/spec. README.md lists the properties.
package apply
