package mirror

import (
	"errors"

	"github.com/pulsemq/pulsemq/admin/restoring"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

var errRestoring = permanent{errors.New(restoring.Problem)}

// isRestoring reports whether a topic's mirror settings belong to an unfinished restore. No command may change them.
func isRestoring(d *pulsemq.TopicDescription) bool {
	return setting(d, keyProblem).Value == restoring.Problem
}
