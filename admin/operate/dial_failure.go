package operate

import (
	"errors"
	"fmt"
	"net"
	"os"
)

// DialFailure returns the innermost cause of a failure to connect, such as "connection refused at
// 127.0.0.1:9290". It returns "" if err is not such a failure.
func DialFailure(err error) string {
	dial, is := errors.AsType[*net.OpError](err)
	if !is || dial.Op != "dial" {
		return ""
	}
	cause := dial.Err
	if call, is := errors.AsType[*os.SyscallError](cause); is {
		cause = call.Err
	}
	if dial.Addr == nil { // the name lookup failed, and its error includes the host
		return cause.Error()
	}
	return fmt.Sprintf("%v at %v", cause, dial.Addr)
}
