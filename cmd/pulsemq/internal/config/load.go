package config

import (
	"net"
	"os"
	"strings"

	"github.com/pulsemq/pulsemq/core"
)

// Sources is where the configuration of one broker is written.
type Sources struct {
	Environ []string // as os.Environ gives it
	Sets    []string // key=value of each --set, in order

	// The other flags, nil if not set. An empty value is an error: it often comes from an unset
	// variable in a script.
	File    *string // path of the YAML file
	DataDir *string
	Listen  *string
	Admin   *string
}

// Loaded is a valid configuration and what it was made from.
type Loaded struct {
	Config   core.Config
	Settings []core.Setting // in rising precedence

	newShards int // the shard count that a new data directory would get
	cpus      int
}

// List describes every key with its effective value and source.
func (l *Loaded) List() []core.ConfigValue { return l.Config.List(l.Settings) }

// Load reads all sources and reports all errors at once.
func Load(s Sources, machine Host) (*Loaded, core.ConfigErrors) {
	var l Loaded
	var faults core.ConfigErrors
	gather := func(settings []core.Setting, wrong core.ConfigErrors) {
		l.Settings = append(l.Settings, settings...)
		faults = append(faults, wrong...)
	}
	defaults, variables := readEnviron(s.Environ)
	gather(defaults, nil)
	var file []core.Setting
	if s.File != nil {
		file, faults = readFile(*s.File)
		gather(file, nil)
	}
	gather(variables, nil)
	gather(readSets(s.Sets))
	if s.DataDir != nil {
		gather([]core.Setting{{Key: dataDirKey, Value: *s.DataDir, Source: "--data-dir"}},
			nil)
	}
	gather(readAddress("--listen", s.Listen, "network.host", "network.port"))
	gather(readAddress("--admin", s.Admin, "admin.host", "admin.port"))
	host, _ := os.Hostname() // without one it does not end in a number
	gather(nil, nodeIDFromHost(l.Settings, host))

	wrong := l.parse(core.Machine{CPUs: machine.CPUs, MemoryBytes: machine.Memory.Usable})
	if wrong != nil && machine.Memory.Usable < machine.Memory.Max {
		// MemoryHigh= must not stop startup, but a setting such as storage.tail-cache can need a higher memory.limit.
		wrong = l.parse(core.Machine{CPUs: machine.CPUs, MemoryBytes: machine.Memory.Max})
	}
	if faults = append(faults, wrong...); faults != nil {
		return nil, faults
	}
	if faults = l.checkDataDir(defaults, file); faults != nil {
		return nil, faults
	}
	return &l, nil
}

// parse makes the configuration from the settings, for a machine and its data directory.
func (l *Loaded) parse(machine core.Machine) (wrong core.ConfigErrors) {
	l.Config, wrong = core.ParseConfig(l.Settings, machine)
	l.newShards, l.cpus = l.Config.Broker.Shards, machine.CPUs
	if machine.StoredShards = storedShards(l.Config.Storage.DataDir); machine.StoredShards > 0 {
		l.Config, wrong = core.ParseConfig(l.Settings, machine)
	}
	return wrong
}

// readSets splits the key=value of each --set at its first equals sign.
func readSets(sets []string) (settings []core.Setting, faults core.ConfigErrors) {
	for _, set := range sets {
		key, value, found := strings.Cut(set, "=")
		if !found {
			faults = append(faults, core.ConfigError{Key: set, Source: "--set",
				Problem: "must be key=value"})
			continue
		}
		settings = append(settings, core.Setting{Key: strings.TrimSpace(key), Value: value,
			Source: "--set"})
	}
	return settings, faults
}

// readAddress splits host:port. An IPv6 address must be in brackets.
func readAddress(flag string, address *string, hostKey, portKey string) ([]core.Setting,
	core.ConfigErrors) {
	if address == nil {
		return nil, nil
	}
	host, port, err := net.SplitHostPort(*address)
	if err != nil || host == "" {
		return nil, core.ConfigErrors{{Key: flag, Value: *address,
			Problem: "must be HOST:PORT, such as 127.0.0.1:9090 or [::1]:9090; use 0.0.0.0:9090 or [::]:9090 for all interfaces"}}
	}
	return []core.Setting{{Key: hostKey, Value: host, Source: flag},
		{Key: portKey, Value: port, Source: flag}}, nil
}
