package proto

import "strconv"

// Command is a command number, without the response bit.
type Command uint8

// CommandInfo describes a command that this package supports.
type CommandInfo struct {
	Command    Command
	Name       string
	VersionMin uint8
	VersionMax uint8
	Request    bool // clients send it
	Answered   bool // a successful request has a response
	Served     bool // brokers of this release implement it
}

// Commands returns the commands that brokers implement, in numeric order.
func Commands() []CommandInfo {
	var served []CommandInfo
	for _, info := range commandInfos {
		if info.Served {
			served = append(served, info)
		}
	}
	return served
}

// Layouts returns every command that has a layout, including those not implemented yet.
func Layouts() []CommandInfo {
	return append([]CommandInfo(nil), commandInfos[:]...)
}

// String returns the command's name, or its number if it is unknown.
func (c Command) String() string {
	if name := commandName(c); name != "" {
		return name
	}
	return "COMMAND_" + strconv.Itoa(int(c))
}

// Info returns the command's description, or false if the command is unknown.
func (c Command) Info() (CommandInfo, bool) {
	for i := range commandInfos {
		if commandInfos[i].Command == c {
			return commandInfos[i], true
		}
	}
	return CommandInfo{}, false
}

// Version returns the version of the command's unsuffixed message types, such as FetchRequest, or 0
// if the command is unknown. Later versions have their own types, such as FetchRequestV2.
func (c Command) Version() uint8 { return firstVersions[c] }

// firstVersions saves a search of commandInfos for every frame.
var firstVersions = func() (versions [256]uint8) {
	for _, info := range commandInfos {
		versions[info.Command] = info.VersionMin
	}
	return versions
}()
