package pulsemqtest

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"time"
)

// httpClient has its own transport, because a test may replace the default one.
var httpClient = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: startTimeout}

// adminAPI is a node's HTTP API, which the test broker's controls use.
type adminAPI struct{ address string }

// notYet is an error that waiting may resolve, such as a group that is busy or doesn't exist.
type notYet struct{ error }

func topicPath(name string) string { return "/api/v1/topics/" + url.PathEscape(name) }
func groupPath(name string) string { return "/api/v1/groups/" + url.PathEscape(name) }

// poll calls check until its result is not a notYet, or the timeout expires.
func poll(timeout time.Duration, check func() error) error {
	for deadline := time.Now().Add(timeout); ; time.Sleep(pollInterval) {
		if err := check(); !errors.As(err, &notYet{}) || time.Now().After(deadline) {
			return err
		}
	}
}

// waitForVoters waits until a new cluster has more voters than its first node.
func (a adminAPI) waitForVoters() error {
	return poll(startTimeout, func() error {
		_, err := a.send("/can-stop", nil)
		return err
	})
}

func (a adminAPI) createTopic(name string) error {
	_, err := a.send("/api/v1/topics", map[string]any{"name": name})
	return err
}

func (a adminAPI) retryNow(group string) (int, error) {
	var retried struct{ Jobs int }
	err := a.call(groupPath(group)+"/retry", map[string]any{"all": true, "execute": true}, &retried)
	return retried.Jobs, err
}

// call is like send, and decodes the response into result.
func (a adminAPI) call(path string, body map[string]any, result any) error {
	data, err := a.send(path, body)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, result)
}

// send makes a POST request, or a GET request if body is nil.
func (a adminAPI) send(path string, body map[string]any) (_ []byte, err error) {
	var response *http.Response
	if target := "http://" + a.address + path; body == nil {
		response, err = httpClient.Get(target)
	} else {
		encoded, _ := json.Marshal(body) // it has only strings and booleans
		response, err = httpClient.Post(target, "application/json", bytes.NewReader(encoded))
	}
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode < http.StatusBadRequest {
		return data, err
	}
	problem := struct{ Detail string }{string(data)}
	_ = json.Unmarshal(data, &problem) // some errors are plain text
	err = errors.New(problem.Detail)
	if response.StatusCode == http.StatusNotFound || response.StatusCode == http.StatusServiceUnavailable {
		err = notYet{err}
	}
	return nil, err
}
