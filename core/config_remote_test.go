package core

import (
	"strings"
	"testing"
)

func TestRemoteAddresses(t *testing.T) {
	for text, valid := range map[string]bool{"s3://archive": true, "s3://archive/a/b/": true, "/mnt/archive": true,
		"archive": true, "s3://": false, "s3:/archive": false, "S3://archive": false, "s3://a": false,
		"s3://key:secret@archive": false, "s3://archive//a": false, "s3://archive/../a": false,
		"s3://host:9000/archive": false, "gs://archive": false, "https://s3.example.com/archive": false} {
		if problem := remoteURLProblem(text); (problem == "") != valid {
			t.Errorf("remote.url=%s: got %q, want valid=%v", text, problem, valid)
		}
	}
	for text, valid := range map[string]bool{"https://s3.example.com": true, "http://127.0.0.1:9000/": true,
		"s3.example.com": false, "s3.example.com:9000": false, "https://s3.example.com/archive": false,
		"https://key:secret@s3.example.com": false} {
		if problem := remoteEndpointProblem(text); (problem == "") != valid {
			t.Errorf("remote.endpoint=%s: got %q, want valid=%v", text, problem, valid)
		}
	}
}

func TestErrorsLeaveOutCredentialsInURLs(t *testing.T) {
	_, errs := ParseConfig([]Setting{{Key: "remote.url", Value: "s3://key:hunter2@archive"},
		{Key: "remote.endpoint", Value: "https://s3.example.com?secret=hunter2"}}, testMachine)
	if len(errs) != 2 || strings.Contains(errs.Error(), "hunter2") {
		t.Errorf("got %v, want two errors without the secret", errs)
	}
}

func TestCopyDisableTurnsTieringOff(t *testing.T) {
	for disable, want := range map[string]bool{"true": false, "false": true} {
		c, errs := ParseTopicConfig(map[string]string{"remote.storage.enable": "true",
			"remote.log.copy.disable": disable}, topicDefaults())
		if errs != nil || c.Remote.Enabled != want {
			t.Errorf("remote.log.copy.disable=%s: enabled is %v, want %v (%v)", disable, c.Remote.Enabled, want, errs)
		}
	}
}
