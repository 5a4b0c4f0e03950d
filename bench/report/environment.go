package report

import (
	"os"
	"regexp"
	"runtime"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// Environment describes where a run took place.
type Environment struct {
	Time     time.Time `json:"time"` // when it began
	CPUModel string    `json:"cpu_model"`
	Cores    int       `json:"cores"`
	Memory   uint64    `json:"memory_bytes"`
	OS       string    `json:"os"`
	Arch     string    `json:"arch"`
	Kernel   string    `json:"kernel"`
	// of the broker's data directory; empty if unknown
	FileSystem string `json:"file_system"`
	DiskDriver string `json:"disk_driver,omitempty"` // uring or posix, if known
	DataDir    string `json:"data_folder,omitempty"`
	Go         string `json:"go_version"`
	Version    string `json:"pulsebench_version"`
	Broker     Broker `json:"broker"`
	Command    string `json:"command"` // repeats the run

	Steal *StealCounts `json:"runs_with_high_steal,omitempty"` // nil if no run was checked
}

// placeKey matches the settings that name an address or a path.
var placeKey = regexp.MustCompile(`(hosts?|port|dir|file|url|issuer|listen|seeds|advertised)$`)

// Public returns the environment without host names, paths and addresses, for publication. command
// replaces the arguments, which contain them too.
func (e Environment) Public(command string) Environment {
	e.FileSystem, _, _ = strings.Cut(e.FileSystem, " on ")
	e.Kernel, _, _ = strings.Cut(e.Kernel, "-") // the suffix may be a private build name
	e.DataDir, e.Command = "", command
	e.Broker.Addresses, e.Broker.ClusterID = "", ""
	settings := make(map[string]string)
	for key, value := range e.Broker.Settings {
		if !placeKey.MatchString(key) {
			settings[key] = value
		}
	}
	e.Broker.Settings = settings
	return e
}

var filePath = regexp.MustCompile(`(\.{0,2}/[\w.@+-]+){2,}`)

// WithoutPaths removes the paths from an error message, so that a report doesn't reveal them.
func WithoutPaths(text string) string { return filePath.ReplaceAllString(text, "PATH") }

// Broker holds the information that the broker reports about itself.
type Broker struct {
	Addresses      string            `json:"addresses"`
	Version        string            `json:"version"`
	NodeID         uint32            `json:"node_id"`
	ClusterID      string            `json:"cluster_id"`
	BatchBytesMax  uint32            `json:"batch_bytes_max"`
	WindowBytes    uint64            `json:"window_bytes"`
	WindowRequests uint32            `json:"window_requests"`
	TopicConfig    map[string]string `json:"topic_config"` // all effective settings
	// the settings that the topic overrides
	TopicConfigSet []string `json:"topic_config_set,omitempty"`
	// the broker's settings by key, if its admin port is known
	Settings map[string]string `json:"settings,omitempty"`
}

// NewEnvironment inspects this machine. The broker's data directory is empty if the broker is
// remote.
func NewEnvironment(version, dataDir string) Environment {
	return Environment{
		Time:       time.Now().UTC().Truncate(time.Second),
		CPUModel:   cpuModel(),
		Cores:      runtime.NumCPU(),
		Memory:     memoryBytes(),
		OS:         runtime.GOOS,
		Arch:       runtime.GOARCH,
		Kernel:     kernel(),
		FileSystem: fileSystem(dataDir),
		DataDir:    dataDir,
		Go:         runtime.Version(),
		Version:    version,
		Command:    CommandLine(os.Args),
	}
}

// NewBroker builds a Broker from the HELLO and DESCRIBE_TOPIC responses.
func NewBroker(addresses string, hello *proto.HelloResponse,
	configs []proto.TopicConfigEntry) Broker {
	b := Broker{
		Addresses: addresses, Version: hello.BrokerVersion, NodeID: hello.NodeID,
		ClusterID:     hello.ClusterID,
		BatchBytesMax: hello.Limits.BatchBytesMax, WindowBytes: hello.WindowBytes,
		WindowRequests: hello.WindowRequests,
		TopicConfig:    make(map[string]string),
	}
	for i := range configs {
		b.TopicConfig[configs[i].Key] = configs[i].Value
		if configs[i].Source == proto.ConfigSourceTopic {
			b.TopicConfigSet = append(b.TopicConfigSet, configs[i].Key+"="+configs[i].Value)
		}
	}
	return b
}

// CommandLine quotes arguments for a shell.
func CommandLine(args []string) string {
	quoted := make([]string, len(args))
	for i, arg := range args {
		quoted[i] = arg
		if arg == "" || strings.ContainsFunc(arg, func(r rune) bool {
			return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_=+./:,@%",
				r)
		}) {
			quoted[i] = "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
		}
	}
	return strings.Join(quoted, " ")
}
