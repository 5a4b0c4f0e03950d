package defaults

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// A call is one use of an interface, as text:
//
//	pulsectl topic delete $log
//	apply {"topics": {"$log": {"partitions": 2}}}
//	DELETE /topics/$log?execute=true
//	Admin.DeleteTopic "$log"
//
// The arguments of a method are JSON values. The words with a dollar sign are fixtures, which are built on first use.
type call string

// split returns the first word, such as pulsectl, GET or Admin.DeleteTopic, and the rest.
func (c call) split() (head, rest string) {
	head, rest, _ = strings.Cut(string(c), " ")
	return head, rest
}

// preview returns the call without the option that executes it, and whether it has one.
func (c call) preview() (call, bool) {
	without := strings.NewReplacer(" --execute", "", "execute=true", "execute=false", `"execute": true`, `"execute": false`).Replace(string(c))
	return call(without), call(without) != c
}

// confirmed returns a change of settings with the option that accepts data loss.
func (c call) confirmed() call {
	switch head, rest := c.split(); head {
	case "pulsectl", "apply":
		return c + " --allow-data-loss"
	case http.MethodPatch, http.MethodPost:
		return call(head + " " + strings.Replace(rest, " ", "?allow_data_loss=true ", 1))
	default:
		return call(head + " " + strings.Replace(rest, "{", `{"AllowDataLoss": true, `, 1))
	}
}

// result is what a caller learns.
type result struct {
	ok     bool
	output string
}

// caller is a user at a node.
type caller struct {
	user    string
	node    *processtest.Node
	client  *pulsemq.Client
	timeout time.Duration
}

// callTimeout is far longer than a call takes, even on a busy machine.
const callTimeout = time.Minute

func (s *scene) as(user string) caller {
	return caller{user, s.site.nodes[0], s.site.clients[user], callTimeout}
}

// send makes a call once.
func (s *scene) send(by caller, c call) result {
	head, rest := s.expand(c).split()
	ctx, cancel := context.WithTimeout(s.t.Context(), by.timeout)
	defer cancel()
	if method, ok := strings.CutPrefix(head, "Admin."); ok {
		values, err := s.invoke(ctx, by.client.Admin(), method, rest)
		output, encodingErr := json.Marshal(values)
		processtest.Must(s.t, encodingErr)
		if err != nil {
			return result{output: fmt.Sprintf("%v %s", err, output)}
		}
		return result{true, string(output)}
	}
	switch head {
	case "pulsectl":
		return s.pulsectl(by, rest)
	case "apply":
		end := strings.LastIndex(rest, "}") + 1
		return s.pulsectl(by, "apply -f "+writeFile(s.t, "cluster.yaml", rest[:end])+rest[end:])
	default:
		return s.request(ctx, by, head, rest)
	}
}

// pulsectl runs a command. Its input is whatever follows " < ".
func (s *scene) pulsectl(by caller, line string) result {
	command, input, _ := strings.Cut(line, " < ")
	ctl := by.node.Ctl
	ctl.T, ctl.Flags = s.t, []string{"--brokers", by.node.Clients, "--timeout", by.timeout.String(),
		"--user", by.user, "--secret-file", s.site.passwordFile}
	r := ctl.Try(command, input)
	if r.Matches(`2 ^pulsectl: .*(unknown flag|has no command)`) {
		s.t.Fatalf("the case is not valid: pulsectl %s: %s", command, r)
	}
	return result{r.Code == 0, r.Output + r.Stderr}
}

// request sends an HTTP request. Of a stream of events, it reads the first.
func (s *scene) request(ctx context.Context, by caller, method, rest string) result {
	path, body, _ := strings.Cut(rest, " ")
	request, err := http.NewRequestWithContext(ctx, method, by.node.API().Base+"/api/v1"+path, strings.NewReader(body))
	processtest.Must(s.t, err)
	request.SetBasicAuth(by.user, password)
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return result{output: err.Error()}
	}
	defer response.Body.Close()
	var output []byte
	if strings.HasPrefix(response.Header.Get("Content-Type"), "text/event-stream") {
		output = make([]byte, 1)
		_, err = io.ReadFull(response.Body, output)
	} else {
		output, err = io.ReadAll(response.Body)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return result{output: err.Error()}
	}
	processtest.Must(s.t, err)
	return result{response.StatusCode < 300, fmt.Sprint(response.StatusCode, " ", string(output))}
}

// revealsMessage reports whether an output has the start of a value, also in Base64.
func revealsMessage(output string) bool {
	return strings.Contains(output, marker) || strings.Contains(output, base64.StdEncoding.EncodeToString([]byte(marker)))
}
