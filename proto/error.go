package proto

import (
	"errors"
	"fmt"
	"sort"
	"strconv"
)

// Code is an error code on the wire. It implements error, so errors.Is(err, ErrUnknownTopic) is
// true for every error that carries the code.
type Code uint16

// CodeInfo describes a code.
type CodeInfo struct {
	Code      Code
	Name      string // such as UNKNOWN_TOPIC
	Retriable bool
	Text      string
}

// Codes returns every known code in numeric order.
func Codes() []CodeInfo {
	return append([]CodeInfo(nil), codeInfos[:]...)
}

// codeInfo returns a code's entry, or nil if the code is unknown.
func codeInfo(c Code) *CodeInfo {
	i, known := sort.Find(len(codeInfos), func(i int) int { return int(c) - int(codeInfos[i].Code) })
	if !known {
		return nil
	}
	return &codeInfos[i]
}

// String returns the code's name, or its number if it is unknown.
func (c Code) String() string {
	if info := codeInfo(c); info != nil {
		return info.Name
	}
	return "ERROR_" + strconv.Itoa(int(c))
}

// Error returns the code's name and default text.
func (c Code) Error() string {
	if info := codeInfo(c); info != nil {
		return info.Name + ": " + info.Text
	}
	return c.String()
}

// Known reports whether the code is defined.
func (c Code) Known() bool { return codeInfo(c) != nil }

// Retriable reports whether the same request may succeed later. It is false for unknown codes.
func (c Code) Retriable() bool {
	info := codeInfo(c)
	return info != nil && info.Retriable
}

// Errorf returns an error with this code and a formatted text.
func (c Code) Errorf(format string, args ...any) *Error {
	return &Error{Code: c, Text: fmt.Sprintf(format, args...)}
}

// Error returns the code's name and the text.
func (m *Error) Error() string {
	if m.Text == "" {
		return m.Code.Error()
	}
	return m.Code.String() + ": " + m.Text
}

// Unwrap returns the code, so that errors.Is works with the ErrXxx values.
func (m *Error) Unwrap() error {
	if m.Code == CodeNone {
		return nil
	}
	return m.Code
}

// Retriable reports whether the same request may succeed later.
func (m *Error) Retriable() bool { return m.Code.Retriable() }

// Failed reports whether this is a failure. Successful items carry CodeNone.
func (m *Error) Failed() bool { return m.Code != CodeNone }

// Err returns the error, or nil if the code is CodeNone.
func (m *Error) Err() error {
	if m.Code == CodeNone {
		return nil
	}
	return m
}

// CodeOf returns the code that err carries. An error without a code is a bug, for which CodeOf
// returns CodeInternal and false.
func CodeOf(err error) (Code, bool) {
	if err == nil {
		return CodeNone, true
	}
	if code, ok := errors.AsType[Code](err); ok {
		return code, true
	}
	return CodeInternal, false
}

// AsError converts err for sending to a client. An *Error in the chain is returned unchanged.
// Otherwise the result has the code from CodeOf and the text of err. The text of an error without
// a code is hidden from clients. The caller must not modify the result.
func AsError(err error) *Error {
	if err == nil {
		return &Error{}
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	code, ok := CodeOf(err)
	if !ok {
		return &Error{Code: code, Text: "internal broker error; see the broker's log"}
	}
	return &Error{Code: code, Text: err.Error()}
}
