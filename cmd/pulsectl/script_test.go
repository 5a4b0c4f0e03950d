package main

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// The scripts in testdata run pulsectl against a real broker: a process of its
// own with a data directory in the script's directory.
//
//	broker start [FLAG...]  start it on free ports and wait until it is ready;
//	                        sets PULSECTL_BROKERS and ADMIN
//	broker stop             SIGTERM; it has to exit with 0
//	broker kill             SIGKILL
//	broker pause, resume    SIGSTOP and SIGCONT
//	exits N PROGRAM ARG...  run pulsectl or pulsemq, which has to exit with N
//	within TIME N PROGRAM ARG...  the same, and it must not take longer
//	await WANT [MEANWHILE...] -- ARG...  repeat a pulsectl command that only reads; see process.Await
//	lines FILE COUNT        make a file of COUNT different lines
//	bytes FILE HEX          make a file of any bytes
//	same FILE FILE          both have the same lines, in any order
//	flip FILE TEXT          flip a bit of the only place in the file that holds the text; FILE may have *
//	glob NAME PATTERN       set a variable to the first file that matches
//	logged COUNT PATTERN    so many lines of the running broker's log match; waits for the first
//	written FILE PATTERN    wait until a line of the file matches; FILE may have *
//	letters TOPIC FILE      write dead letters, a JSON object a line, as a broker does
//	reject TOPIC GROUP COUNT  reject jobs with the error bad-VALUE and a stack trace
//	transaction TOPIC [USER]  write to the topic in a transaction that stays open; sets TRANSACTION
//	                        and COORDINATOR; the user's password is in USER.secret
//	commit TOPIC...         commit a transaction with one message in each topic
//	page STATUS PATH        get a page of the operators' port, which has to have the status

func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){"pulsectl": main})
}

func TestScripts(t *testing.T) { runScripts(t, "testdata") }

// These scripts put bounds on wall time.
func TestSystemScripts(t *testing.T) { runScripts(t, filepath.Join("testdata", "system")) }

func runScripts(t *testing.T, dir string) {
	processtest.Broker(t)
	testscript.RunT(scriptT{t}, testscript.Params{
		Dir: dir,
		Setup: func(env *testscript.Env) error {
			env.Values[fixtureKey{}] = &scriptFixture{t: env.T().(testing.TB)}
			return nil
		},
		Condition: func(condition string) (bool, error) {
			if condition != "ipv6" {
				return false, fmt.Errorf("unknown condition %q", condition)
			}
			l, err := net.Listen("tcp", "[::1]:0")
			if err != nil {
				return false, nil
			}
			return true, l.Close()
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"broker":  cmdBroker,
			"nodes":   cmdNodes,
			"await":   cmdAwait,
			"lines":   cmdLines,
			"bytes":   cmdBytes,
			"same":    cmdSame,
			"exits":   cmdExits,
			"within":  cmdWithin,
			"page":    cmdPage,
			"flip":    cmdFlip,
			"glob":    cmdGlob,
			"logged":  cmdLogged,
			"written": cmdWritten,
			"letters": cmdDeadLetters,
			"reject":  cmdReject,

			"transaction": cmdTransaction,
			"commit":      cmdCommit,
		},
	})
}

// scriptT logs the output of passing commands only for go test -v. With -json, testing.Verbose is true as well,
// and millions of consumed messages would be encoded, decoded and discarded.
type scriptT struct{ *testing.T }

func (t scriptT) Verbose() bool { return flag.Lookup("test.v").Value.String() == "true" }

func (t scriptT) Run(name string, f func(testscript.T)) {
	t.T.Run(name, func(t *testing.T) { f(scriptT{t}) })
}

type fixtureKey struct{}

// scriptFixture holds the processes of one script.
type scriptFixture struct {
	t            testing.TB
	broker       *processtest.Node
	cluster      *processtest.Cluster
	producerNext int64
}

func fixtureOf(ts *testscript.TestScript) *scriptFixture {
	return ts.Value(fixtureKey{}).(*scriptFixture)
}

func cmdBroker(ts *testscript.TestScript, neg bool, args []string) {
	f := fixtureOf(ts)
	switch args[0] {
	case "start":
		n := processtest.NewNode(f.t)
		ts.Defer(func() { // before the script's directory is removed
			if n.Process != nil {
				n.Destroy()
			}
		})
		n.Data, n.Arguments = ts.MkAbs("data"), append(n.Arguments, args[1:]...)
		if err := n.TryStart(); neg != (err != nil) {
			ts.Fatalf("broker start: %v", err)
		} else if !neg {
			f.broker = n
			ts.Setenv(brokersEnv, n.Address)
			ts.Setenv("ADMIN", n.Admin)
		}
	case "stop":
		ts.Check(f.broker.Terminate())
	case "kill":
		ts.Check(f.broker.Kill())
	case "pause":
		ts.Check(f.broker.Halt())
	case "resume":
		ts.Check(f.broker.Resume())
	default:
		ts.Fatalf("usage: broker start|stop|kill|pause|resume")
	}
}

func cmdAwait(ts *testscript.TestScript, _ bool, args []string) {
	end := slices.Index(args, "--")
	command := args[end+1:]
	processtest.Await(fixtureOf(ts).t, strings.Join(command, " "), func(string) process.Response {
		code := exitCode(ts, "pulsectl", command...)
		return process.Response{Code: code, Output: ts.ReadFile("stdout"), Stderr: ts.ReadFile("stderr")}
	}, args[0], args[1:end]...)
}

func cmdWithin(ts *testscript.TestScript, neg bool, args []string) {
	most, err := time.ParseDuration(args[0])
	ts.Check(err)
	begun := time.Now()
	cmdExits(ts, neg, args[1:])
	if took := time.Since(begun); took > most {
		ts.Fatalf("it took %v, allowed are %v", took, most)
	}
}

func cmdExits(ts *testscript.TestScript, _ bool, args []string) {
	program := args[1]
	if program == "pulsemq" {
		program = processtest.Broker(fixtureOf(ts).t)
	}
	if code := exitCode(ts, program, args[2:]...); strconv.Itoa(code) != args[0] {
		ts.Fatalf("exits with %d, wants %s", code, args[0])
	}
}

// exitCode runs a program and returns its exit code.
func exitCode(ts *testscript.TestScript, program string, args ...string) int {
	code := 0
	if err := ts.Exec(program, args...); err != nil {
		var exit *exec.ExitError
		if !errors.As(err, &exit) {
			ts.Fatalf("%v", err)
		}
		code = exit.ExitCode()
	}
	return code
}

func cmdLines(ts *testscript.TestScript, _ bool, args []string) {
	count, err := strconv.Atoi(args[1])
	ts.Check(err)
	var b bytes.Buffer
	for i := range count {
		fmt.Fprintf(&b, "message %d\n", i)
	}
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), b.Bytes(), 0o666))
}

func cmdBytes(ts *testscript.TestScript, _ bool, args []string) {
	b, err := hex.DecodeString(args[1])
	ts.Check(err)
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), b, 0o666))
}

func cmdFlip(ts *testscript.TestScript, _ bool, args []string) {
	names, err := filepath.Glob(ts.MkAbs(args[0]))
	ts.Check(err)
	flipped := 0
	for _, name := range names {
		b, err := os.ReadFile(name)
		ts.Check(err)
		if at := bytes.Index(b, []byte(args[1])); at >= 0 {
			flipped++
			f, err := os.OpenFile(name, os.O_WRONLY, 0) // in place: a broker may have it open
			ts.Check(err)
			_, err = f.WriteAt([]byte{b[at] ^ 1}, int64(at))
			ts.Check(errors.Join(err, f.Close()))
		}
	}
	if flipped != 1 {
		ts.Fatalf("%q stands in %d of the files %s", args[1], flipped, args[0])
	}
}

func cmdGlob(ts *testscript.TestScript, _ bool, args []string) {
	names, err := filepath.Glob(ts.MkAbs(args[1]))
	if ts.Check(err); len(names) == 0 {
		ts.Fatalf("no file matches %s", args[1])
	}
	ts.Setenv(args[0], names[0])
}

func cmdLogged(ts *testscript.TestScript, _ bool, args []string) {
	f, pattern := fixtureOf(ts), regexp.MustCompile("(?m)^.*"+args[1])
	processtest.Eventually(f.t, func() bool { return pattern.MatchString(f.broker.Logged()) })
	if count := len(pattern.FindAllString(f.broker.Logged(), -1)); strconv.Itoa(count) != args[0] {
		ts.Fatalf("%d lines match %s, want %s", count, args[1], args[0])
	}
}

func cmdWritten(ts *testscript.TestScript, _ bool, args []string) {
	pattern := regexp.MustCompile("(?m)" + args[1])
	processtest.Eventually(fixtureOf(ts).t, func() error {
		names, err := filepath.Glob(ts.MkAbs(args[0]))
		found := slices.ContainsFunc(names, func(name string) bool { return pattern.MatchString(ts.ReadFile(name)) })
		return cmp.Or(err, processtest.Want(found, "no match for %s in %q", args[1], names))
	})
}

func cmdPage(ts *testscript.TestScript, _ bool, args []string) {
	_, _ = io.WriteString(ts.Stdout(), fixtureOf(ts).broker.API().Expect("GET "+args[1], args[0]))
}

func cmdSame(ts *testscript.TestScript, neg bool, args []string) {
	count := map[string]int{}
	for line := range strings.Lines(ts.ReadFile(args[0])) {
		count[line]++
	}
	for line := range strings.Lines(ts.ReadFile(args[1])) {
		count[line]--
	}
	for line, n := range count {
		if n != 0 && !neg {
			ts.Fatalf("%q stands %d times more in %s than in %s", line, n, args[0], args[1])
		}
	}
}
