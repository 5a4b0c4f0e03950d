package chart

import (
	"bytes"
	"encoding/base64"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/pulsemq/pulsemq/tools/system/process"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

var enabled = flag.Bool("chart", false, "test the Helm chart; needs helm, root and unshare --net --mount")

const (
	podsMax = 5
	service = "pulsemq.default.svc"
	domain  = "pulsemq-nodes.default.svc"
	waitMax = 2 * time.Minute
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

// manifest has the fields of all the kinds of objects that the test reads.
type manifest struct {
	Kind     string
	Metadata struct{ Name string }
	Data     map[string]string
	Spec     struct {
		Replicas  int
		Template  template
		Endpoints []endpoint
	}
}

type template struct {
	Metadata map[string]any
	Spec     struct {
		Containers []struct {
			Args           []string
			ReadinessProbe struct {
				HTTPGet struct{ Path, Scheme string } `yaml:"httpGet"`
			} `yaml:"readinessProbe"`
			VolumeMounts []struct {
				Name string
				Path string `yaml:"mountPath"`
			} `yaml:"volumeMounts"`
		}
		Volumes []struct {
			Name   string
			Secret struct {
				Name string `yaml:"secretName"`
			}
		}
	}
}

type secretKey struct{ Name, Key string }

type endpoint struct {
	Scheme        string
	Authorization struct{ Credentials secretKey }
	TLSConfig     struct {
		CA         struct{ Secret secretKey }
		ServerName string `yaml:"serverName"`
	} `yaml:"tlsConfig"`
}

type pod struct {
	*process.Process
	template template
}

// release stands in for the StatefulSet controller and the kubelet.
type release struct {
	*testing.T
	dir, programs string
	values        []string
	objects       map[string]manifest // by kind
	pods          []pod
}

func podIP(i int) string   { return fmt.Sprint("10.0.0.", i+1) }
func podHost(i int) string { return fmt.Sprintf("pulsemq-%d.%s", i, domain) }

func newRelease(t *testing.T, values ...string) *release {
	if !*enabled {
		t.Skip("deploy/check chart runs it")
	}
	r := &release{T: t, dir: t.TempDir(), programs: processtest.Programs(t), values: values}
	if slices.ContainsFunc(must(net.Interfaces()),
		func(i net.Interface) bool { return i.Name != "lo" && i.Flags&net.FlagUp != 0 }) ||
		must(os.Readlink("/proc/self/ns/mnt")) == must(os.Readlink(fmt.Sprintf("/proc/%d/ns/mnt", os.Getppid()))) {
		t.Fatal("run the test with -exec 'unshare --net --mount'")
	}
	r.run("", "ip", "link", "set", "lo", "up")
	hosts := "127.0.0.1 localhost\n" + podIP(0) + " " + service + "\n"
	for i := range podsMax {
		r.run("", "ip", "address", "replace", podIP(i)+"/32", "dev", "lo")
		hosts += podIP(i) + " " + podHost(i) + "\n"
	}
	r.run("", "mount", "--bind", r.write("hosts", hosts), "/etc/hosts")
	t.Cleanup(func() { r.run("", "umount", "/etc/hosts") })
	return r
}

func (r *release) run(input, program string, arguments ...string) string {
	r.Helper()
	var stderr bytes.Buffer
	command := exec.Command(program, arguments...)
	command.Stdin, command.Stderr = strings.NewReader(input), &stderr
	out, err := command.Output()
	if err != nil {
		r.Fatalf("%s: %v\n%s%s", command, err, out, &stderr)
	}
	return string(out)
}

func (r *release) write(name, text string) string {
	path := filepath.Join(r.dir, name)
	check(os.MkdirAll(filepath.Dir(path), 0o700))
	check(os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (r *release) secret(k secretKey) string { return filepath.Join(r.dir, "secrets", k.Name, k.Key) }

func (r *release) claim(i int) string { return filepath.Join(r.dir, fmt.Sprint("data-", i)) }

// render replaces the release's objects, and returns the StatefulSet's size and pod template.
func (r *release) render(values ...string) (int, template) {
	arguments := []string{"template", "pulsemq", "../../../deploy/helm", "--namespace", "default"}
	for _, value := range slices.Concat([]string{"image.repository=pulsemq"}, r.values, values) {
		arguments = append(arguments, "--set", value)
	}
	r.objects = map[string]manifest{}
	for decoder := yaml.NewDecoder(strings.NewReader(r.run("", "helm", arguments...))); ; {
		var m manifest
		if err := decoder.Decode(&m); err == io.EOF {
			break
		} else if err != nil {
			r.Fatal(err)
		}
		r.objects[m.Kind] = m
		if m.Kind == "Secret" {
			r.createSecret(m)
		}
	}
	return r.objects["StatefulSet"].Spec.Replicas, r.objects["StatefulSet"].Spec.Template
}

// createSecret stores a Secret's files. It keeps an existing Secret, as the chart does with an API server.
func (r *release) createSecret(m manifest) {
	if _, err := os.Stat(r.secret(secretKey{Name: m.Metadata.Name})); err == nil {
		return
	}
	for key, value := range m.Data {
		r.write(filepath.Join("secrets", m.Metadata.Name, key), string(must(base64.StdEncoding.DecodeString(value))))
	}
}

// upgrade does what a StatefulSet with parallel pod management does. It adds and removes pods at
// once. Then it replaces outdated pods from the last to the first, each when the later ones are ready.
func (r *release) upgrade(values ...string) {
	replicas, wanted := r.render(values...)
	for ; len(r.pods) > replicas; r.pods = r.pods[:len(r.pods)-1] {
		r.pods[len(r.pods)-1].Destroy()
	}
	for i := len(r.pods); i < replicas; i++ {
		r.pods = append(r.pods, r.startPod(i, wanted))
	}
	for i := replicas - 1; i >= 0; i-- {
		if !reflect.DeepEqual(r.pods[i].template, wanted) {
			r.replacePod(i, wanted)
		}
		r.awaitReady(i)
	}
}

func (r *release) replacePod(i int, t template) {
	if err := r.pods[i].Terminate(); err != nil {
		r.Fatalf("pod %d: %v", i, err)
	}
	r.pods[i] = r.startPod(i, t)
}

// startPod runs a broker with the image's environment and the pod's host name, arguments and files.
// The pods share a network, so each listens on its own address instead of 0.0.0.0.
func (r *release) startPod(i int, t template) pod {
	name, container := fmt.Sprint("pulsemq-", i), t.Spec.Containers[0]
	replacements := []string{"$(POD)", name, "$(HOST_IP)", podIP(i), "0.0.0.0", podIP(i), "/var/lib/pulsemq", r.claim(i),
		"/etc/pulsemq", filepath.Join(r.dir, name)}
	for _, mount := range container.VolumeMounts {
		for _, volume := range t.Spec.Volumes {
			if volume.Name == mount.Name && volume.Secret.Name != "" {
				replacements = append(replacements, mount.Path+"/",
					r.secret(secretKey{Name: volume.Secret.Name})+"/")
			}
		}
	}
	local := strings.NewReplacer(replacements...).Replace
	r.write(name+"/pulsemq.yaml", local(r.objects["ConfigMap"].Data["pulsemq.yaml"]))
	command := []string{"--uts", "sh", "-c", `hostname "$0" && exec env "$@"`, name}
	for word := range strings.FieldsSeq(string(must(os.ReadFile("../../../deploy/image/Dockerfile")))) {
		if strings.HasPrefix(word, "PULSEMQ_") {
			command = append(command, local(word))
		}
	}
	command = append(command, filepath.Join(r.programs, "pulsemq"))
	for _, argument := range container.Args {
		command = append(command, local(argument))
	}
	p := must(process.Launch("unshare", filepath.Join(r.dir, name+".log"),
		append(command, process.Small...)...))
	r.Cleanup(p.Destroy)
	return pod{p, t}
}

// awaitReady waits for a pod's readiness probe, which doesn't verify the certificate.
func (r *release) awaitReady(i int) {
	probe := r.pods[i].template.Spec.Containers[0].ReadinessProbe.HTTPGet
	url := fmt.Sprintf("%s://%s:9080%s", strings.ToLower(probe.Scheme), podIP(i), probe.Path)
	for deadline := time.Now().Add(waitMax); ; time.Sleep(250 * time.Millisecond) {
		if exec.Command("curl", "--noproxy", "*", "--fail", "--insecure", url).Run() == nil {
			return
		}
		if r.pods[i].Alive() != nil || time.Now().After(deadline) {
			r.Fatalf("pod %d does not become ready:\n%s", i, r.pods[i].Said())
		}
	}
}
