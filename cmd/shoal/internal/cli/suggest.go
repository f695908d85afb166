package cli

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"shoal/internal/text"
	"shoal/runfile"
)

// otherFlags maps flag names from torchrun, nanoGPT and other tools to Shoal's flags. Package runfile has a similar
// table for the keys of the run file.
var otherFlags = map[string]string{
	"nproc": "peers", "nproc_per_node": "peers", "nnodes": "peers", "num_processes": "peers",
	"world_size": "peers", "workers": "peers",
	"config": "run", "config_file": "run", "run_file": "run", "yaml": "run",
	"link": "via", "peer": "via", "connect": "via", "master_addr": "via", "rdzv_endpoint": "via", "bootstrap": "via",
	"output": "out", "output_dir": "out", "out_dir": "out", "save": "out", "save_dir": "out",
	"dataset": "data", "data_dir": "data", "data_path": "data", "train_file": "data",
	"gpu": "device", "gpus": "device", "threads": "cores", "num_threads": "cores", "cpus": "cores", "ram": "memory",
	"port": "listen", "host": "listen", "key": "identity", "debug": "verbose",
	"load": "checkpoint", "ckpt": "checkpoint", "checkpoint_dir": "checkpoint", "resume_from_checkpoint": "resume",
	"max_new_tokens": "tokens",
}

// unknownFlag extends err with the flag or run-file key that the user probably meant, if there is one.
func unknownFlag(cmd *cobra.Command, err *pflag.NotExistError) error {
	typed := err.GetSpecifiedName()
	if short := err.GetSpecifiedShortnames(); len(short) > 1 { // -lr
		typed = short
	}
	flags := map[string]string{}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			flags[f.Name] = f.Name
		}
	})
	near := text.Near(typed, slices.Sorted(maps.Keys(flags)), 2) // other tools' names count only if they are exact
	for other, name := range otherFlags {
		if flags[name] == name {
			flags[other] = name
		}
	}
	names := slices.Sorted(maps.Keys(flags))
	key := keyFor(cmd, typed)
	_, inner, _ := strings.Cut(key, ".")
	switch exact := text.Near(typed, names, 0); {
	case len(typed) < 2:
		return err
	case exact != "":
		return fmt.Errorf("%w, use --%s", err, flags[exact])
	case cmd.Name() == "train" && typed == "data":
		return fmt.Errorf("%w, give the files without a flag: %s FILE", err, cmd.CommandPath())
	case cmd.Name() == "train" && typed == "model":
		return fmt.Errorf("%w, use --from with the name or folder of a model to fine-tune", err)
	case typed == "model" && slices.Contains([]string{"chat", "sample", "eval", "export", "tokens"}, cmd.Name()):
		return fmt.Errorf("%w, give the model without a flag: %s MODEL", err, cmd.CommandPath())
	case cmd.Name() == "status" && (typed == "watch" || typed == "follow"):
		return fmt.Errorf("%w, use the run's page: `shoal invite --for watchers` shows its address", err)
	case cmd.Name() == "join" && findUp(cmd).Flag(typed) != nil:
		return fmt.Errorf("%w, the peer that starts the run chooses that", err)
	case cmd.Name() == "train" && findUp(cmd).Flag(typed) != nil:
		return fmt.Errorf("%w, use the run file that train saves: shoal up RUN.yaml --%s", err, typed)
	case text.Near(typed, []string{"run", "config"}, 0) != "" && strings.Contains(cmd.Use, "RUN.yaml"):
		return fmt.Errorf("%w, give the run file without a flag: %s RUN.yaml", err, cmd.CommandPath())
	case key != "" && flags[inner] != "":
		return fmt.Errorf("%w, use --%s", err, flags[inner])
	case key != "" && (near == "" || text.Near(typed, []string{inner}, 0) != ""):
		return fmt.Errorf("%w, it is %s in the run file", err, key)
	case near != "":
		return fmt.Errorf("%w, use --%s", err, flags[near])
	}
	return err
}

// keyFor returns the key of the run file that a flag's name probably means, or "".
func keyFor(cmd *cobra.Command, typed string) string {
	if !strings.Contains(cmd.Use, "RUN.yaml") && cmd.Flag("run") == nil && cmd.Flag("steps") == nil {
		return "" // this command has no run file
	}
	if typed == "model" { // as in `shoal init`; inside a run file it would rather be d_model
		return "model.type"
	}
	key := runfile.SuggestKey("", typed)
	_, inner, _ := strings.Cut(key, ".")
	if len(typed) > 1 && len(inner) > 1 && typed[1:] == inner[1:] && !strings.EqualFold(typed, inner) {
		return "" // it only rhymes, as watch does with batch
	}
	return key
}

// unknownCommand returns a hint that names the command the user probably meant, or "".
func unknownCommand(cmd *cobra.Command, typed string) string {
	var names []string
	near := ""
	for _, c := range cmd.Commands() {
		if c.Hidden {
			continue
		}
		// A word that merely resembles another word for a command, as list does lift, means something else.
		if names = append(names, c.Name()); text.Near(typed, c.SuggestFor, 0) != "" {
			near = c.Name()
		}
	}
	near = cmp.Or(near, text.Near(typed, names, 2))
	switch ext := strings.ToLower(filepath.Ext(typed)); {
	case cmd.HasParent():
	case ext == ".yaml" || ext == ".yml":
		near = "up " + typed
	case strings.HasPrefix(typed, "shoal:"):
		near = "join LINK"
	case strings.HasPrefix(typed, "shoal-team:"):
		near = "lend LINK"
	}
	if near == "" {
		return ""
	}
	return fmt.Sprintf(", use `%s %s`", cmd.CommandPath(), near)
}
