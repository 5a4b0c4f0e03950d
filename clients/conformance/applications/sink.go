package applications

import (
	"bufio"
	"fmt"
	"net"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// sinkFailure is the text of the error that a program's sink returns when its work fails.
const sinkFailure = "the sink failed"

var messageIDs = regexp.MustCompile(`m(\d)-(\d{1,9})`)

// sink stands in for the programs' database. Each call is a connection with one line each way:
//
//	work TEXT        does the work on the messages whose IDs are in TEXT, and returns "ok" or "fail"
//	committed TEXT   reports that a commit of those messages has succeeded, and returns "ok"
type sink struct {
	trial          *trial
	timePerMessage atomic.Int64
	traps          sync.Map // messageID to *trap
}

// trap catches the first call that has a certain message. That call fails, or waits until it is released.
type trap struct {
	fails    bool
	caught   atomic.Bool
	canceled atomic.Bool // the caller has given up on the call
	released chan struct{}
}

func newTrap() *trap { return &trap{released: make(chan struct{})} }

func (t *trap) release() { close(t.released) }

// serve takes the calls of one process until the listener is closed.
func (s *sink) serve(listener net.Listener, caller *instance) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go s.serveCall(conn, caller)
	}
}

func (s *sink) serveCall(conn net.Conn, caller *instance) {
	defer conn.Close()
	reader := bufio.NewReader(conn)
	line, err := reader.ReadString('\n')
	if err != nil {
		return
	}
	abandoned := make(chan struct{})
	go func() {
		reader.ReadByte() // returns when the caller has exited, or has canceled its call
		close(abandoned)
	}()
	verb, text, _ := strings.Cut(line, " ")
	ids, result := s.parseIDs(text), "fail"
	switch {
	case verb == "committed":
		s.committed(caller, ids)
		result = "ok"
	case verb != "work" || len(ids) == 0:
		s.trial.note("%s made an invalid call: %q", caller, line)
	case s.work(caller, ids, abandoned):
		result = "ok"
	}
	fmt.Fprintln(conn, result)
}

func (s *sink) parseIDs(text string) (ids []messageID) {
	for _, match := range messageIDs.FindAllStringSubmatch(text, -1) {
		partition, _ := strconv.Atoi(match[1])
		offset, _ := strconv.Atoi(match[2])
		if id := (messageID{uint32(partition), int64(offset)}); s.trial.ledger.has(id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// work returns whether the work was finished.
func (s *sink) work(caller *instance, ids []messageID, abandoned <-chan struct{}) bool {
	t := s.trial
	t.ledger.start(caller, ids)
	for _, id := range ids {
		found, _ := s.traps.LoadAndDelete(id)
		trap, _ := found.(*trap)
		if trap == nil {
			continue
		}
		t.note("%s is trapped with %s", caller, summarize(ids))
		if trap.caught.Store(true); trap.fails {
			return false
		}
		select {
		case <-trap.released:
		case <-abandoned:
			trap.canceled.Store(true)
			return false
		}
	}
	select {
	case <-time.After(time.Duration(s.timePerMessage.Load()) * time.Duration(len(ids))):
	case <-abandoned:
		return false
	}
	t.ledger.finish(ids)
	t.note("%s finished %s", caller, summarize(ids))
	return true
}

// committed checks that the broker has the offsets of a commit that has just succeeded.
func (s *sink) committed(caller *instance, ids []messageID) {
	t := s.trial
	t.ledger.commit(caller, ids)
	stored, err := t.broker.offsets(t.ctx)
	if err != nil {
		return // the broker is restarting, and the ledger will notice a redelivery
	}
	for _, id := range ids {
		if stored[id.partition] <= id.offset {
			t.ledger.violate(falseCommit, "%s committed %s without an error, but the group is at offset %d",
				caller, id, stored[id.partition])
		}
	}
}

func summarize(ids []messageID) string {
	if len(ids) <= 5 {
		return fmt.Sprint(ids)
	}
	return fmt.Sprintf("%d messages from %s to %s", len(ids), ids[0], ids[len(ids)-1])
}
