package report

// Build describes a broker binary's capabilities. It is the output of pulsemq version -o json.
type Build struct {
	Version  string `json:"version"`
	LevelMax int    `json:"level_max"` // the newest feature level that it reads
	// LevelFloor is the lowest feature level that it serves at. It migrates older data at startup.
	LevelFloor int                 `json:"level_floor"`
	Settings   []string            `json:"settings"`
	Commands   map[string][2]uint8 `json:"commands"` // the oldest and newest version of each
}

// Serves reports whether the build supports a version of a command.
func (b *Build) Serves(command string, version uint8) bool {
	versions, known := b.Commands[command]
	return known && versions[0] <= version && version <= versions[1]
}
