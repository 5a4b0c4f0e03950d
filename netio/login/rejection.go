package login

import "errors"

// The causes of a failed step that a client may learn. Any other failure, such as a token for another audience, could
// end with a change to the broker's settings.
var (
	// ErrInvalid means that the credentials can't become valid again.
	ErrInvalid = errors.New("the credentials are invalid")
	// ErrDisabled means that the client has proved its credentials, but their principal is disabled.
	ErrDisabled = errors.New("the principal is disabled")
)

// rejection gives one of those causes a text for the audit log.
type rejection struct {
	text  string
	cause error
}

func (r *rejection) Error() string { return r.text }
func (r *rejection) Unwrap() error { return r.cause }

func invalid(text string) error { return &rejection{text, ErrInvalid} }
