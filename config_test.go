package shoal_test

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"shoal"
	"shoal/model"
	"shoal/runfile"
)

func TestConfigCheck(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "none", "key")
	for _, tc := range []struct {
		field, want string
		cfg         shoal.Config
	}{
		{"peers", "1 to 32", shoal.Config{Peers: 33}},
		{"peers", "1 to 32", shoal.Config{Peers: -1}},
		{"cores", "1 to 4096", shoal.Config{Cores: 5000}},
		{"memory", "at least 1 MiB", shoal.Config{Memory: 1 << 10}},
		{"kernel", "generic", shoal.Config{Kernel: "abacus"}},
		{"listen", "host:port", shoal.Config{Listen: []string{"127.0.0.1:0", "foo"}}},
		{"announce", "host:port", shoal.Config{Announce: []string{"foo"}}},
		{"identity", "no folder " + filepath.Dir(missing), shoal.Config{Identity: missing}},
	} {
		run := runfile.Default()
		tc.cfg.RunFile = &run
		for _, err := range []error{tc.cfg.Check(), func() error { _, err := shoal.Run(t.Context(), tc.cfg); return err }()} {
			var wrong *shoal.ConfigError
			if !errors.As(err, &wrong) || wrong.Field != tc.field || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("%s: error %v, want one with %q", tc.field, err, tc.want)
			}
		}
	}
	if _, err := os.Stat(filepath.Dir(missing)); err == nil {
		t.Error("a mistyped path made a folder")
	}
	if err := (&shoal.Config{Identity: "key", Listen: []string{":4001"}, Kernel: "generic"}).Check(); err != nil {
		t.Error(err)
	}
}

// A mistake in the run file or in a custom model is a ConfigError too.
func TestRunFileThatCantBe(t *testing.T) {
	run := runfile.Default()
	run.Model.Type, run.Data.Source = runfile.Custom, runfile.Custom
	_, err := shoal.Run(t.Context(), shoal.Config{RunFile: &run})
	var wrong *shoal.ConfigError
	if !errors.As(err, &wrong) {
		t.Errorf("error %v, want a *ConfigError", err)
	}
}

// Each field of Config must reach the session's field of the same name, and no other.
func TestEveryFieldReachesTheSession(t *testing.T) {
	for field := range reflect.TypeFor[shoal.Config]().Fields() {
		if !field.IsExported() {
			continue
		}
		var cfg shoal.Config
		reflect.ValueOf(&cfg).Elem().FieldByIndex(field.Index).Set(nonZero(field.Type))
		var set []string
		for f, v := range reflect.ValueOf(*shoal.SessionConfig(&cfg)).Fields() {
			if !v.IsZero() {
				set = append(set, f.Name)
			}
		}
		if !slices.Equal(set, []string{field.Name}) {
			t.Errorf("Config.%s sets %v in the session", field.Name, set)
		}
	}
}

// nonZero returns a non-zero value for a field of Config.
func nonZero(t reflect.Type) reflect.Value {
	switch t.Kind() {
	case reflect.Func:
		return reflect.MakeFunc(t, nil)
	case reflect.Pointer:
		return reflect.New(t.Elem())
	}
	for _, v := range []any{"x", 1, true, []string{"x"}, struct{ model.Model }{}, struct{ shoal.Dataset }{}} {
		if v := reflect.ValueOf(v); v.CanConvert(t) {
			return v.Convert(t)
		}
	}
	panic("no value of type " + t.String())
}
