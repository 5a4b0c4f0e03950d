package defaults

import (
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"strings"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access/accesstest"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// invoke calls a method of the Go SDK with a context and a list of JSON values. It drains the iterators that it returns.
func (s *scene) invoke(ctx context.Context, a *pulsemq.Admin, name, arguments string) (values []any, err error) {
	var texts []json.RawMessage
	if err := json.Unmarshal([]byte("["+arguments+"]"), &texts); err != nil {
		s.t.Fatalf("the arguments %s are not valid: %v", arguments, err)
	}
	method := reflect.ValueOf(a).MethodByName(name)
	in := []reflect.Value{reflect.ValueOf(ctx)}
	for i, text := range texts {
		last := method.Type().NumIn() - 1
		parameter := method.Type().In(min(1+i, last))
		if method.Type().IsVariadic() && 1+i >= last {
			parameter = parameter.Elem()
		}
		in = append(in, s.argument(parameter, text))
	}
	var collect func(reflect.Value)
	collect = func(v reflect.Value) {
		switch value := v.Interface().(type) {
		case nil:
		case error:
			err = errors.Join(err, value)
		case []error:
			err = errors.Join(err, errors.Join(value...))
		case []byte, proto.Batch:
			values = append(values, string(v.Bytes()))
		default:
			if v.Kind() != reflect.Func {
				values = append(values, value)
				return
			}
			for item, itemErr := range v.Seq2() {
				collect(item)
				collect(itemErr)
			}
		}
	}
	for _, v := range method.Call(in) {
		collect(v)
	}
	return values, err
}

// argument decodes a JSON value. A string stands for an ACL, a topic's move to node 3, or a copy of its first batch.
func (s *scene) argument(parameter reflect.Type, text json.RawMessage) reflect.Value {
	word := strings.Trim(string(text), `"`)
	switch parameter {
	case reflect.TypeFor[pulsemq.ACL]():
		return reflect.ValueOf(accesstest.ACLs(word)[0])
	case reflect.TypeFor[pulsemq.ClusterChange]():
		return reflect.ValueOf(pulsemq.MovePartition(word, 0, []uint32{3}))
	case reflect.TypeFor[proto.Batch]():
		batch, err := s.admin.ReadBatch(s.t.Context(), word, 0, 0)
		processtest.Must(s.t, err)
		batch.MakePlain()
		return reflect.ValueOf(batch)
	}
	value := reflect.New(parameter)
	decoder := json.NewDecoder(strings.NewReader(string(text)))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(value.Interface()); err != nil {
		s.t.Fatalf("%s is not a valid %v: %v", text, parameter, err)
	}
	return value.Elem()
}
