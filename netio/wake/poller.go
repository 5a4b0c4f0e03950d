package wake

import "reflect"

// PollerOf returns the epoll or kqueue descriptor of a gnet event loop, which gnet does not export
// (ADR 8). It returns -1 if the loop has no such field.
func PollerOf(loop any) int {
	v := reflect.ValueOf(loop)
	for _, field := range []string{"poller", "fd"} {
		if v = reflect.Indirect(v); v.Kind() != reflect.Struct {
			return -1
		}
		v = v.FieldByName(field)
	}
	if !v.CanInt() {
		return -1
	}
	return int(v.Int())
}
