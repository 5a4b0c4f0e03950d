package config

import (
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

// defaultPrefix starts the variables that rank below the settings file. The container image uses them.
const defaultPrefix = core.EnvPrefix + "DEFAULT_"

// listenersPrefix starts the name of a named listener's variable, after the other prefixes.
const listenersPrefix = "LISTENERS_"

// readEnviron turns the variables with our prefix into settings, sorted by name. Those with
// defaultPrefix are returned separately.
func readEnviron(environ []string) (defaults, settings []core.Setting) {
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		setting := core.Setting{Value: value, Source: "variable " + printable(name)}
		if rest, ok := strings.CutPrefix(name, defaultPrefix); ok {
			setting.Key = keyOf(rest)
			defaults = append(defaults, setting)
		} else if rest, ok := strings.CutPrefix(name, core.EnvPrefix); ok && !isForeign(name, value) {
			setting.Key = keyOf(rest)
			settings = append(settings, setting)
		}
	}
	bySource := func(a, b core.Setting) int { return strings.Compare(a.Source, b.Source) }
	slices.SortStableFunc(defaults, bySource)
	slices.SortStableFunc(settings, bySource)
	return defaults, settings
}

// isForeign reports whether a variable with our prefix is meant for another program.
func isForeign(name, value string) bool {
	if strings.HasPrefix(name, core.EnvPrefix+listenersPrefix) { // a listener can be named "service"
		return false
	}
	return name == binaryVariable || serviceLink.MatchString(name) ||
		strings.HasSuffix(name, "_PORT") && serviceLinkValue.MatchString(value)
}

// keyOf returns the setting for a variable's name without its prefix, such as NETWORK_PORT. It also
// spells an unknown name as a setting, so that core.ParseConfig can suggest the nearest one.
func keyOf(name string) string {
	for _, key := range core.Keys() {
		if key.Env() == core.EnvPrefix+name {
			return key.Name
		}
	}
	dots := 1
	if strings.HasPrefix(name, listenersPrefix) {
		dots = 2
	}
	return strings.ToLower(strings.ReplaceAll(strings.Replace(name, "_", ".", dots), "_", "-"))
}

// printable leaves a name as it is unless it could break a line.
func printable(name string) string {
	if quoted := strconv.QuoteToASCII(name); quoted != `"`+name+`"` {
		return quoted
	}
	return name
}
