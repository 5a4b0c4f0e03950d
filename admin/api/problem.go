package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/proto"
)

const problemType = "application/problem+json"

// faultsMax limits the validation errors in a response, which a small body can have thousands of.
const faultsMax = 1000

// Problem is an error response as defined by RFC 9457.
type Problem struct {
	Status int     `json:"status"`
	Title  string  `json:"title"`
	Detail string  `json:"detail"`
	Code   string  `json:"code,omitempty" doc:"The protocol error code, such as UNKNOWN_TOPIC (see docs/protocol/errors.md). Absent for errors that the API detects itself, such as validation errors."`
	Hint   string  `json:"hint,omitempty" doc:"How to change the request so that it succeeds."`
	Errors []Fault `json:"errors,omitempty"`
}

// Fault is an error in one part of a request.
type Fault struct {
	Location string `json:"location" example:"body.messages[2]"`
	Message  string `json:"message"`
}

func init() {
	huma.DefaultArrayNullable = false
	// Huma's own errors echo the input, which may contain a secret.
	huma.NewError = func(status int, detail string, errs ...error) huma.StatusError {
		p := problemf(status, "%s", detail)
		for _, err := range errs[:min(len(errs), faultsMax)] {
			if d, ok := errors.AsType[*huma.ErrorDetail](err); ok {
				p.Errors = append(p.Errors, Fault{d.Location, d.Message})
			}
		}
		return p
	}
}

func problemf(status int, format string, args ...any) *Problem {
	return &Problem{Status: status, Title: http.StatusText(status),
		Detail: fmt.Sprintf(format, args...)}
}

func (p *Problem) Error() string { return p.Detail }

// GetStatus implements huma.StatusError.
func (p *Problem) GetStatus() int { return p.Status }

// ContentType implements huma.ContentTypeFilter.
func (p *Problem) ContentType(string) string { return problemType }

// GetHeaders implements huma.HeadersError.
func (p *Problem) GetHeaders() http.Header {
	switch p.Status {
	case http.StatusServiceUnavailable:
		return http.Header{"Retry-After": {"1"}}
	case http.StatusUnauthorized: // Basic would open the browser's login dialog
		return http.Header{"Www-Authenticate": {`Bearer realm="PulseMQ"`}}
	}
	return nil
}

// WriteProblem sends an error response.
func WriteProblem(w http.ResponseWriter, err error) {
	p := problemOf(err)
	maps.Copy(w.Header(), p.GetHeaders())
	w.Header().Set("Content-Type", problemType)
	w.WriteHeader(p.Status)
	_ = marshalEscaped(w, p) // fails only if the client has disconnected
}

// statuses maps error codes to HTTP statuses, except for retriable and invalid-value codes.
var statuses = map[proto.Code]int{
	proto.CodeUnauthenticated:   http.StatusUnauthorized,
	proto.CodeNotAllowed:        http.StatusForbidden,
	proto.CodeUnknownTopic:      http.StatusNotFound,
	proto.CodeUnknownGroup:      http.StatusNotFound,
	proto.CodeOffsetOutOfRange:  http.StatusNotFound,
	proto.CodeTopicExists:       http.StatusConflict,
	proto.CodeGroupNotEmpty:     http.StatusConflict,
	proto.CodeGroupKindMismatch: http.StatusConflict,
	proto.CodeLeaseLost:         http.StatusConflict,
	proto.CodeBatchTooLarge:     http.StatusRequestEntityTooLarge,
	proto.CodeStorageFull:       http.StatusInsufficientStorage,
	proto.CodeInternal:          http.StatusInternalServerError,
	proto.CodeCorruptRecord:     http.StatusInternalServerError,

	proto.CodeUnconfirmedDataLoss:     http.StatusConflict,
	proto.CodeUnknownTransaction:      http.StatusNotFound,
	proto.CodeInvalidTransactionState: http.StatusConflict,
}

func problemOf(err error) *Problem {
	if p, is := errors.AsType[*Problem](err); is {
		return p
	}
	code, coded := proto.CodeOf(err)
	status := http.StatusInternalServerError
	switch {
	case coded && statuses[code] != 0:
		status = statuses[code]
	case pulsemq.Retriable(err), errors.Is(err, context.Canceled),
		errors.Is(err, pulsemq.ErrClosed):
		status = http.StatusServiceUnavailable
	case coded, errors.As(err, &operate.InputError{}):
		status = http.StatusUnprocessableEntity
	case errors.Is(err, operate.ErrNoConnection), errors.Is(err, operate.ErrNoDeadLetters),
		errors.Is(err, operate.ErrNoJob):
		status = http.StatusNotFound
	case errors.Is(err, context.DeadlineExceeded):
		status = http.StatusGatewayTimeout
	}
	p := problemf(status, "%s", textOf(err))
	if coded {
		p.Code = code.String()
	}
	if refusal, is := errors.AsType[*proto.Error](err); is && refusal.Code == proto.CodeUnconfirmedDataLoss {
		p.Detail = operate.Sentence(refusal.Text) // the console asks for confirmation with it
		p.Hint = "Nothing was changed. To make the change anyway, add ?allow_data_loss=true."
	}
	return p
}

// textOf returns an error's text without the client library's prefix, or "" for nil.
func textOf(err error) string {
	if err == nil {
		return ""
	}
	return strings.ReplaceAll(err.Error(), "pulsemq: ", "")
}

// partly returns the problem for a request in which some items failed, or nil if none did.
func partly(list string, errs []error) error {
	first := cmp.Or(errs...)
	if first == nil {
		return nil
	}
	p := problemOf(first)
	for i, err := range errs {
		if err != nil {
			p.Errors = append(p.Errors, Fault{fmt.Sprintf("body.%s[%d]", list, i), textOf(err)})
		}
	}
	return p
}
