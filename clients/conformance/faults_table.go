package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
)

// The fault table is generated. Each case returns one error code for one request of one client, then stops,
// and checks that the client resumes or ends.

// phase is the moment in a client's life at which a fault begins.
type phase string

const (
	starting     phase = "starting"     // after the first connection
	working      phase = "working"      // after the first message
	reconnecting phase = "reconnecting" // as its connections are cut
	rejoining    phase = "rejoining"    // as it is told that it has been removed from its group
	closing      phase = "closing"
)

var phases = []phase{starting, working, reconnecting, rejoining, closing}

// role is a way to use an SDK.
type role struct {
	name   string
	object string // the adapter's verb that creates it, and its fields
	work   func(*faultRun) error

	// requests lists the requests that fail in each phase. COMMAND:partitions fails each item of the request,
	// COMMAND:push sends the error in a push, and COMMAND:connection closes the connection with it.
	// Every SDK must send a request, unless a question mark follows it.
	requests map[phase]string
}

const (
	groupObject = "group start=earliest session_timeout=10000 commit_interval=100"
	queueObject = "queue start=earliest session_timeout=10000 ack_timeout=4000"
)

var roles = []role{
	{"producer", "producer", (*faultRun).produce, map[phase]string{
		starting:     "METADATA METADATA:partitions INIT_PRODUCER",
		working:      "PRODUCE PRODUCE:connection",
		reconnecting: "HELLO AUTH",
	}},
	{"consumer", "consumer start=earliest", (*faultRun).consume, map[phase]string{
		starting:     "METADATA LIST_OFFSETS LIST_OFFSETS:partitions FETCH SUBSCRIBE",
		working:      "FETCH",
		reconnecting: "HELLO AUTH METADATA? SUBSCRIBE:partitions",
	}},
	{"push-consumer", "consumer start=earliest mode=push", (*faultRun).consume, map[phase]string{
		working:      "FETCH",
		reconnecting: "AUTH SUBSCRIBE SUBSCRIBE:partitions",
	}},
	{"group", groupObject, (*faultRun).consume, map[phase]string{
		starting:     "METADATA JOIN_GROUP FETCH_OFFSETS LIST_OFFSETS LIST_OFFSETS:partitions",
		working:      "FETCH COMMIT_OFFSET COMMIT_OFFSET:partitions",
		reconnecting: "HELLO AUTH METADATA? METADATA:partitions? HEARTBEAT HEARTBEAT:connection SUBSCRIBE",
		rejoining:    "JOIN_GROUP FETCH_OFFSETS:partitions",
		closing:      "LEAVE_GROUP",
	}},
	{"worker", queueObject, (*faultRun).consume, map[phase]string{
		starting:     "METADATA METADATA:partitions JOIN_GROUP LEASE LIST_OFFSETS?",
		working:      "SETTLE SETTLE:partitions PING?",
		reconnecting: "HELLO AUTH METADATA? HEARTBEAT LEASE:partitions LEASE:push",
		rejoining:    "JOIN_GROUP",
		closing:      "LEAVE_GROUP",
	}},
	{"handler", queueObject, (*faultRun).handle, map[phase]string{
		starting:     "DESCRIBE_TOPIC? DESCRIBE_QUEUE_CONFIG?",
		working:      "SETTLE",
		reconnecting: "AUTH HEARTBEAT LEASE LEASE:partitions",
	}},
	{"requester", "", (*faultRun).request, map[phase]string{
		starting:     "METADATA LIST_OFFSETS INIT_PRODUCER?",
		working:      "PRODUCE FETCH",
		reconnecting: "HELLO AUTH SUBSCRIBE?",
	}},
	{"transaction", "", (*faultRun).transact, map[phase]string{
		starting:     "METADATA INIT_TRANSACTION",
		working:      "PRODUCE END_TRANSACTION",
		reconnecting: "HELLO AUTH",
	}},
	{"group-transaction", groupObject + " auto_commit=false", (*faultRun).process, map[phase]string{
		working: "COMMIT_OFFSET:partitions END_TRANSACTION",
	}},
	{"worker-transaction", queueObject, (*faultRun).process, map[phase]string{
		working: "SETTLE END_TRANSACTION",
	}},
}

// kind returns the adapter's verb that creates the role's object, or "" if it uses only a client.
func (r role) kind() string {
	verb, _, _ := strings.Cut(r.object, " ")
	return verb
}

func (r role) isMember() bool { return r.kind() == "group" || r.kind() == "queue" }
func (r role) reads() bool    { return r.isMember() || r.kind() == "consumer" }

// faultCase is one cell of the table.
type faultCase struct {
	role     role
	phase    phase
	request  string // as in role.requests, without the question mark
	optional bool
	code     proto.CodeInfo
}

func (c faultCase) name() string {
	return fmt.Sprintf("%s/%s/%s/%s", c.role.name, c.phase, c.request, c.code.Name)
}

func (c faultCase) command() string {
	command, _, _ := strings.Cut(c.request, ":")
	return command
}

// effect returns the name of the proxy's fault.
func (c faultCase) effect() string {
	if _, form, found := strings.Cut(c.request, ":"); found {
		return "refuse-" + form
	}
	return "refuse"
}

// mayEnd reports whether the specification lets the client end with an error instead of resuming.
func (c faultCase) mayEnd() bool {
	switch code := c.code.Code; {
	case !code.IsTemporary():
		return true
	case code.Retriable(), code == proto.CodeUnauthenticated && c.command() == "AUTH":
		return false
	}
	neverJoined := c.phase == starting && (c.command() == "METADATA" || c.command() == "JOIN_GROUP")
	return neverJoined || c.role.name == "handler"
}

// positionCodes are the errors after which the application has to decide where to continue.
var positionCodes = []proto.Code{proto.CodeOffsetOutOfRange, proto.CodeCorruptRecord, proto.CodeCorruptBatch,
	proto.CodeLogTruncated, proto.CodeUnknownTopic, proto.CodeInvalidPartition}

// mayNeedSeek reports whether the specification lets a partition wait for a seek.
func (c faultCase) mayNeedSeek() bool {
	if c.role.kind() == "consumer" {
		return !c.code.Code.IsTemporary()
	}
	return c.role.kind() == "group" && slices.Contains(positionCodes, c.code.Code)
}

// faultCodes returns every error code of the schema, and one that a later release might add.
func faultCodes() []proto.CodeInfo {
	codes := slices.DeleteFunc(proto.Codes(), func(c proto.CodeInfo) bool { return c.Code == proto.CodeNone })
	return append(codes, proto.CodeInfo{Code: 9999, Name: "9999"})
}

// faultCases returns the whole table or a sample. In the sample, each request is denied, and also fails with
// one other code, so that every code appears.
func faultCases(sample bool) (cases []faultCase) {
	codes, row := faultCodes(), 0
	for _, role := range roles {
		for _, phase := range phases {
			for request := range strings.FieldsSeq(role.requests[phase]) {
				request, optional := strings.CutSuffix(request, "?")
				denial := proto.CodeNotAllowed
				if request == "AUTH" {
					denial = proto.CodeUnauthenticated
				}
				for i, code := range codes {
					if !sample || code.Code == denial || i == row%len(codes) {
						cases = append(cases, faultCase{role, phase, request, optional, code})
					}
				}
				if !optional {
					row++
				}
			}
		}
	}
	return cases
}

// uncoveredCommands returns the requests with a response that the table never fails.
func uncoveredCommands() (names []string) {
	cases := faultCases(true)
	for _, info := range proto.Commands() {
		covered := slices.ContainsFunc(cases, func(c faultCase) bool { return c.command() == info.Name })
		if info.Request && info.Answered && !covered {
			names = append(names, info.Name)
		}
	}
	return names
}
