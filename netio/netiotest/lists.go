// Package netiotest builds worst-case requests and measures their memory, for the tests of both
// protocols.
package netiotest

import (
	"fmt"
	"iter"
	"reflect"
	"runtime"
	"strconv"
)

// List is a list in a request.
type List struct {
	Path string
	// Fill gives the list n elements. They are distinct, and otherwise like its first element, or as
	// short as possible if it was empty.
	Fill func(n int)
}

// Lists iterates over all lists in a request, including nested ones. The request is a pointer to a
// struct. Each list is restored before the next one is yielded.
func Lists(request any) iter.Seq[List] {
	return func(yield func(List) bool) { walk(reflect.ValueOf(request).Elem(), "", yield) }
}

func walk(v reflect.Value, path string, yield func(List) bool) bool {
	switch {
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() && !walk(v.Field(i), path+"."+f.Name, yield) {
				return false
			}
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() != reflect.Uint8:
		original := reflect.ValueOf(v.Interface())
		defer v.Set(original)
		first := reflect.MakeSlice(v.Type(), 1, 1)
		reflect.Copy(first, original)
		fill := func(n int) {
			v.Set(reflect.MakeSlice(v.Type(), n, n))
			for i := range n {
				v.Index(i).Set(first.Index(0))
				number(v.Index(i), i)
			}
		}
		if !yield(List{path, fill}) {
			return false
		}
		v.Set(first)
		return walk(v.Index(0), path, yield)
	}
	return true
}

// number makes a list element unique by writing i into its first string or integer field. It
// reports whether the element has such a field.
func number(v reflect.Value, i int) bool {
	switch v.Kind() {
	case reflect.String:
		v.SetString(strconv.FormatInt(int64(i), 36))
	case reflect.Int32:
		v.SetInt(int64(i))
	case reflect.Uint32:
		v.SetUint(uint64(i))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		return number(v.Elem(), i)
	case reflect.Struct:
		for f := range v.NumField() {
			if v.Type().Field(f).IsExported() && number(v.Field(f), i) {
				return true
			}
		}
		return false
	default:
		return false
	}
	return true
}

// Usage is memory on the heap, in bytes.
type Usage struct {
	Allocated int // including garbage
	Retained  int // still reachable afterward
}

func (u Usage) String() string {
	return fmt.Sprintf("%d KiB allocated, %d KiB retained", u.Allocated>>10, u.Retained>>10)
}

// Measure returns the memory that f uses. No other goroutine may be running.
func Measure(f func()) Usage {
	before := collect()
	f()
	after := collect()
	runtime.KeepAlive(f)
	return Usage{int(after.TotalAlloc - before.TotalAlloc), int(after.HeapAlloc) - int(before.HeapAlloc)}
}

// collect frees all garbage and returns the heap's statistics. An object in a sync.Pool survives one
// collection. If it were freed during a measurement, it would hide as many retained bytes.
func collect() (stats runtime.MemStats) {
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return stats
}
