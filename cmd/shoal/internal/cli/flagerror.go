package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"shoal"
)

// wanted describes the valid values of each flag type whose parser reports errors in Go's terms.
var wanted = map[string]string{
	"int":      "a whole number",
	"intSlice": "whole numbers separated by commas, as in 4,2,1,1",
	"uint64":   "a whole number from 0",
	"float64":  "a number",
	"bool":     "true or false",
	"duration": "a time, as in 90s or 10m",
}

// badFlag rewrites an error from the flag parser. It describes the valid values, or suggests a flag for an unknown one.
func badFlag(cmd *cobra.Command, err error) error {
	var unknown *pflag.NotExistError
	if errors.As(err, &unknown) {
		return unknownFlag(cmd, unknown)
	}
	var invalid *pflag.InvalidValueError
	if !errors.As(err, &invalid) {
		return err
	}
	f := invalid.GetFlag()
	if want := wanted[f.Value.Type()]; want != "" {
		if f.Name == "from" { // a step in `shoal check`, but a model's folder in all other commands
			want = "a step's number, or --parent for the model that the run started from"
		}
		return fmt.Errorf("--%s: %.100q is not allowed here, use %s", f.Name, strings.Trim(invalid.GetValue(), "[]"), want)
	}
	return fmt.Errorf("--%s: %w", f.Name, invalid.Unwrap())
}

// flagError names the flag that a field of a configuration came from.
func flagError(err *shoal.ConfigError) error {
	if err.Field == "" {
		return err
	}
	return fmt.Errorf("--%s: %w", err.Field, err.Err)
}

// decimal wraps an integer flag and rejects leading zeros, which pflag would read as octal.
type decimal struct{ pflag.Value }

func (d decimal) Set(text string) error {
	if digits := strings.TrimLeft(text, "+-"); len(digits) > 1 && digits[0] == '0' {
		return errors.New("a leading zero")
	}
	return d.Value.Set(text)
}

// requireDecimal wraps every integer flag of cmd and its subcommands in a decimal.
func requireDecimal(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if kind := f.Value.Type(); kind == "int" || kind == "uint64" {
			f.Value = decimal{f.Value}
		}
	})
	for _, c := range cmd.Commands() {
		requireDecimal(c)
	}
}
