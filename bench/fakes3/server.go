// Package fakes3 is an S3 server on the loopback interface that can be as slow as a distant one, or
// stop responding. It keeps its objects in memory, and supports only the requests that a broker sends.
package fakes3

import (
	"bytes"
	"encoding/xml"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const bucket = "pulsebench"

// Speed describes how fast a server answers a download. The zero value is unlimited.
type Speed struct {
	FirstByte      time.Duration
	BytesPerSecond float64 // per connection
}

// Server has one bucket. It accepts any credentials.
type Server struct {
	// Hung makes new requests hang until their clients give up.
	Hung atomic.Bool

	speed       Speed
	http        *httptest.Server
	credentials string

	mu      sync.Mutex
	objects map[string][]byte
}

// Start starts a server, and writes a credentials file for its clients into a directory.
func Start(dir string, speed Speed) (*Server, error) {
	s := &Server{speed: speed, objects: make(map[string][]byte), credentials: filepath.Join(dir, "credentials")}
	err := os.WriteFile(s.credentials, []byte("[default]\naws_access_key_id = any\naws_secret_access_key = any\n"), 0o600)
	if err != nil {
		return nil, err
	}
	s.http = httptest.NewServer(s)
	return s, nil
}

// Close stops the server.
func (s *Server) Close() {
	s.http.CloseClientConnections()
	s.http.Close()
}

// Arguments returns the arguments of a broker that uses the server.
func (s *Server) Arguments() []string {
	return []string{"--set", "remote.url=s3://" + bucket, "--set", "remote.endpoint=" + s.http.URL,
		"--set", "remote.credentials=" + s.credentials}
}

// URL returns the address of an object.
func (s *Server) URL(key string) string { return s.http.URL + "/" + bucket + "/" + key }

// Put stores an object without a request.
func (s *Server) Put(key string, data []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.objects[key] = data
}

// ServeHTTP handles one request.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	key := strings.TrimPrefix(strings.TrimPrefix(r.URL.Path, "/"+bucket), "/")
	switch {
	case s.Hung.Load():
		if r.ContentLength == 0 {
			<-r.Context().Done()
		} else if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
			// The server notices a closed connection only after the body, which must stay unread.
			time.AfterFunc(time.Minute, func() { _ = conn.Close() })
		}
	case r.Method == http.MethodPut:
		data := make([]byte, max(r.ContentLength, 0))
		if _, err := io.ReadFull(r.Body, data); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		s.Put(key, data)
	case r.Method == http.MethodDelete:
		s.mu.Lock()
		delete(s.objects, key)
		s.mu.Unlock()
		w.WriteHeader(http.StatusNoContent)
	case key == "":
		s.list(w, r)
	default:
		s.get(w, r, key)
	}
}

func (s *Server) get(w http.ResponseWriter, r *http.Request, key string) {
	s.mu.Lock()
	data, found := s.objects[key]
	s.mu.Unlock()
	if !found {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	time.Sleep(s.speed.FirstByte)
	if s.speed.BytesPerSecond > 0 {
		w = &pacedWriter{ResponseWriter: w, rate: s.speed.BytesPerSecond, due: time.Now()}
	}
	http.ServeContent(w, r, "", time.Now(), bytes.NewReader(data))
}

func (s *Server) list(w http.ResponseWriter, r *http.Request) {
	type object struct {
		Key          string
		Size         int
		LastModified time.Time
	}
	var page struct {
		XMLName               xml.Name `xml:"ListBucketResult"`
		Contents              []object
		IsTruncated           bool
		NextContinuationToken string
	}
	query := r.URL.Query()
	after := max(query.Get("start-after"), query.Get("continuation-token"))
	s.mu.Lock()
	for key, data := range s.objects {
		if strings.HasPrefix(key, query.Get("prefix")) && key > after {
			page.Contents = append(page.Contents, object{key, len(data), time.Now()})
		}
	}
	s.mu.Unlock()
	slices.SortFunc(page.Contents, func(a, b object) int { return strings.Compare(a.Key, b.Key) })
	if limit, _ := strconv.Atoi(query.Get("max-keys")); limit > 0 && len(page.Contents) > limit {
		page.Contents, page.IsTruncated = page.Contents[:limit], true
		page.NextContinuationToken = page.Contents[limit-1].Key
	}
	_ = xml.NewEncoder(w).Encode(page) // it fails only if the client has gone
}

// pacedWriter limits the rate of a response.
type pacedWriter struct {
	http.ResponseWriter
	rate float64
	due  time.Time
}

// Write waits until the bytes are due, and sends them.
func (w *pacedWriter) Write(b []byte) (int, error) {
	w.due = w.due.Add(time.Duration(float64(len(b)) / w.rate * float64(time.Second)))
	if wait := time.Until(w.due); wait > time.Millisecond { // shorter sleeps would only cost CPU time
		time.Sleep(wait)
	}
	return w.ResponseWriter.Write(b)
}
