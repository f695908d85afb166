package integration

import (
	"reflect"
	"time"
	"unsafe"

	"shoal"
	"shoal/internal/checkpoint"
	"shoal/internal/modeldir"
	"shoal/internal/session"
)

// hidden returns an unexported field of the struct that of points to, so that the API needs no names just for tests.
func hidden[T any](of any, name string) *T {
	field := reflect.ValueOf(of).Elem().FieldByName(name)
	if !field.IsValid() || field.Type() != reflect.TypeFor[T]() {
		panic("there is no field " + name + " of this type")
	}
	return (*T)(unsafe.Pointer(field.UnsafeAddr()))
}

func hooksOf(c *shoal.Config) *session.Hooks { return hidden[session.Hooks](c, "hooks") }

func measureFor(c *shoal.PlanConfig, d time.Duration) { *hidden[time.Duration](c, "measureFor") = d }

func manifestOf(c *shoal.Checkpoint) *checkpoint.Manifest {
	return hidden[checkpoint.Entry](c, "entry").Manifest
}

func stateHashOf(t *shoal.Trained) string {
	return (*hidden[*modeldir.Model](t, "model")).Config.StateHash
}
