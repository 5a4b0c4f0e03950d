package config

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pulsemq/pulsemq/core"
)

// serviceLink matches the variables that container platforms put into every
// container for a service that happens to be named pulsemq: PULSEMQ_SERVICE_HOST,
// PULSEMQ_PORT_9090_TCP_ADDR and their like. They are not ours.
var serviceLink = regexp.MustCompile(`_SERVICE_(HOST|PORT)(_|$)|_PORT_[0-9]+_(TCP|UDP)(_|$)`)

// serviceLinkValue matches the value of a service link variable that collides with a setting, such
// as PULSEMQ_ADMIN_PORT for a service named pulsemq-admin.
var serviceLinkValue = regexp.MustCompile(`^(tcp|udp)://`)

// binaryVariable tells the SDKs' test helpers where the broker is. Developers export it in their shells.
const binaryVariable = "PULSEMQ_BIN"

// readEnviron turns the variables with our prefix into settings, sorted by name. An unknown
// variable keeps its own name, so that core.ParseConfig rejects it and suggests the nearest key.
func readEnviron(environ []string) []core.Setting {
	keys := make(map[string]string)
	for _, key := range core.Keys() {
		keys[key.Env()] = key.Name
	}
	var settings []core.Setting
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		if key, ok := listenerKey(name); ok {
			settings = append(settings, core.Setting{Key: key, Value: value, Source: "variable " + printable(name)})
			continue
		}
		if !strings.HasPrefix(name, core.EnvPrefix) || name == binaryVariable || serviceLink.MatchString(name) ||
			strings.HasSuffix(name, "_PORT") && serviceLinkValue.MatchString(value) {
			continue
		}
		key, known := keys[name]
		if !known {
			key = strings.ToLower(strings.Replace(strings.TrimPrefix(name, core.EnvPrefix), "_",
				".", 1))
			key = strings.ReplaceAll(key, "_", "-")
		}
		settings = append(settings, core.Setting{Key: key, Value: value,
			Source: fmt.Sprintf("variable %s", printable(name))})
	}
	slices.SortStableFunc(settings, func(a, b core.Setting) int {
		return strings.Compare(a.Source, b.Source)
	})
	return settings
}

// listenerKey returns the setting for a variable such as PULSEMQ_LISTENERS_EXTERNAL_ADVERTISED_HOST.
func listenerKey(variable string) (key string, ok bool) {
	rest, ok := strings.CutPrefix(variable, core.EnvPrefix+"LISTENERS_")
	rest = strings.ReplaceAll(strings.Replace(rest, "_", ".", 1), "_", "-")
	return core.ListenerPrefix + strings.ToLower(rest), ok
}

// printable leaves a name as it is unless it could break a line.
func printable(name string) string {
	if quoted := strconv.QuoteToASCII(name); quoted != `"`+name+`"` {
		return quoted
	}
	return name
}
