package deptest

import (
	"fmt"
	"slices"
	"strings"
)

// A rule forbids imports. A pattern is an import path. If it ends in "/...", it also matches all packages below.
type rule struct {
	from   []string // the packages it applies to
	except []string // exceptions to from
	never  []string // what they must not import
	deep   bool     // not even indirectly; tests are exempt
	opaque []string // libraries whose own imports don't count
	code   bool     // tests are exempt
	why    string
}

var rules = []rule{
	{
		from:  []string{"shoal/internal/session"},
		never: []string{"shoal", "shoal/internal/predict"},
		why:   "session implements the API, and doesn't plan",
	},
	{
		from:   []string{"shoal/..."},
		except: []string{"shoal", "shoal/internal/session", "shoal/integration", "shoal/cmd/shoal/e2e"},
		never:  []string{"shoal/internal/session", "shoal/internal/predict", "shoal/internal/modeldir"},
		why:    "programs use the API in package shoal",
	},
	{
		from:  []string{"shoal/internal/task/...", "shoal/internal/modeldir"},
		never: []string{"shoal", "shoal/peer/..."},
		deep:  true,
		why:   "tasks and model folders open no connections",
	},
	{
		from:  []string{"shoal/internal/pretrained"},
		never: []string{"shoal/internal/task", "shoal/internal/tokenizer", "shoal/internal/chat", "net"},
		deep:  true,
		why:   "pretrained only reads files, and every tab links it",
	},
	{
		from:  []string{"shoal/internal/family"},
		never: []string{"shoal/fsdp/...", "shoal/internal/tokenizer", "shoal/internal/chat", "net"},
		deep:  true,
		why:   "family only describes and builds models, and whoever reads a run file links it",
	},
	{
		from:  []string{"shoal/internal/setting"},
		never: []string{"shoal/..."},
		why:   "any package must be able to import setting",
	},
	{
		from:   []string{"shoal/..."},
		except: []string{"shoal/internal/testing/...", "shoal/kernel/cuda/testdriver"},
		never:  []string{"shoal/internal/task/tasktest", "shoal/internal/island/islandtest", "shoal/internal/testing/..."},
		code:   true,
		why:    "these are only for tests",
	},
	{
		from:  []string{"shoal/internal/island"},
		never: []string{"shoal", "shoal/peer/...", "shoal/swarm/...", "net"},
		deep:  true,
		why:   "island is only arithmetic",
	},
	{
		from:  []string{"shoal/internal/round"},
		never: []string{"shoal", "shoal/peer/...", "shoal/internal/task/...", "shoal/runfile"},
		deep:  true,
		why:   "round gets its transport and its engine from the session",
	},
	{
		from:  []string{"shoal/peer/..."},
		never: []string{"shoal", "shoal/swarm/...", "shoal/fsdp/...", "shoal/model/...", "shoal/kernel/..."},
		deep:  true,
		why:   "peer is only the network",
	},
	{
		from:  []string{"shoal/swarm/..."},
		never: []string{"shoal", "shoal/peer/...", "shoal/fsdp/...", "shoal/model/...", "shoal/kernel/..."},
		deep:  true,
		why:   "swarm declares the Transport that it needs, and knows nothing of training",
	},
	{
		from:  []string{"shoal/fsdp/..."},
		never: []string{"shoal", "shoal/peer/...", "shoal/swarm/...", "net"},
		deep:  true,
		why:   "fsdp declares the Comm that it needs",
	},
	{
		from:  []string{"shoal/model/..."},
		never: []string{"shoal", "shoal/peer/...", "shoal/swarm/...", "shoal/fsdp/...", "net"},
		deep:  true,
		why:   "a model does not know that it is sharded",
	},
	{
		from:  []string{"shoal/internal/generate"},
		never: []string{"shoal", "shoal/fsdp/...", "shoal/internal/tokenizer", "shoal/internal/pretrained", "net"},
		deep:  true,
		why:   "generate takes and gives token ids, on one device",
	},
	{
		from:  []string{"shoal/kernel/..."},
		never: []string{"shoal", "shoal/peer/...", "shoal/swarm/...", "shoal/fsdp/...", "shoal/model/...", "net"},
		deep:  true,
		why:   "kernel knows nothing of networks",
	},
	{
		from:  []string{"shoal/internal/dataserve"},
		never: []string{"shoal", "shoal/peer/...", "shoal/swarm/...", "shoal/fsdp/..."},
		deep:  true,
		why:   "dataserve declares the Transport that it needs",
	},
	{
		from: []string{"shoal/internal/place"},
		never: []string{"shoal", "shoal/peer/...", "shoal/swarm/...", "shoal/fsdp/...", "shoal/model/...",
			"shoal/kernel/...", "shoal/internal/..."},
		why: "place is arithmetic that swarm and fsdp share",
	},
	{
		from:  []string{"shoal/internal/resume"},
		never: []string{"shoal/...", "net", "os", "time"},
		why:   "resume only decides, so that a table can test it",
	},
	{
		from:  []string{"shoal/swarm/member"},
		never: []string{"net", "os", "time", "sync"},
		code:  true,
		why:   "the membership core has no clock, goroutine or I/O",
	},
	{
		from:   []string{"shoal/..."},
		except: []string{"shoal/peer/..."},
		never:  []string{"github.com/libp2p/...", "github.com/multiformats/..."},
		why:    "only peer imports libp2p",
	},
	{
		from:   []string{"shoal/..."},
		except: []string{"shoal/swarm/codec", "shoal/internal/source", "shoal/internal/table"},
		never:  []string{"github.com/klauspost/compress/..."},
		why:    "only swarm/codec compresses, and source and table unpack users' files",
	},
	{
		from:  []string{"shoal/internal/tokenizer", "shoal/internal/chat"},
		never: []string{"shoal", "shoal/internal/data", "shoal/model/...", "shoal/kernel/...", "net"},
		deep:  true,
		why:   "tokenizers and templates know only text and ids",
	},
	{
		from: []string{"shoal/internal/source", "shoal/internal/table"},
		// These import net for functions that reading a table doesn't call.
		opaque: []string{"github.com/parquet-go/parquet-go", "github.com/xuri/excelize/v2"},
		never:  []string{"shoal", "shoal/peer/...", "shoal/swarm/...", "shoal/fsdp/...", "net"},
		deep:   true,
		why:    "source reads files, and knows nothing of runs",
	},
	{
		from:   []string{"shoal/..."},
		except: []string{"shoal/kernel/cuda/..."},
		never:  []string{"github.com/ebitengine/purego/..."},
		why:    "only kernel/cuda calls C libraries",
	},
	{
		from:   []string{"shoal/..."},
		except: []string{"shoal/cmd/...", "shoal/testnet", "shoal/wasm", "shoal/examples/...", "shoal/scripts/..."},
		never:  []string{"shoal/testnet", "shoal/cmd/..."},
		why:    "testnet, cmd and wasm are callers of package shoal",
	},
	{
		from:   []string{"shoal/..."},
		except: []string{"shoal/cmd/...", "shoal/examples/...", "shoal/scripts/..."},
		never:  []string{"flag", "github.com/spf13/..."},
		code:   true,
		why:    "flags live in programs",
	},
}

// notForBrowser are the packages that need not build for js/wasm. All others must.
var notForBrowser = []string{
	"shoal/cmd/...", "shoal/testnet", "shoal/examples/...", "shoal/scripts/...", "shoal/internal/testing/deptest",
	"shoal/internal/testing/browsertest", "shoal/kernel/wasm/bits", "shoal/kernel/cuda/...",
	"shoal/internal/source", "shoal/internal/table", "shoal/internal/hub", "shoal/internal/locate",
	"shoal/internal/preview",
}

func matches(path string, patterns []string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool {
		base, below := strings.CutSuffix(p, "/...")
		return path == base || below && strings.HasPrefix(path, base+"/")
	})
}

// pkg is what `go list -json` reports about a package.
type pkg struct {
	ImportPath                         string
	Imports, TestImports, XTestImports []string
}

// faults lists each import in pkgs that a rule forbids. pkgs must include all dependencies.
func faults(pkgs map[string]*pkg, rules []rule) []string {
	var found []string
	for _, p := range pkgs {
		for _, r := range rules {
			if !matches(p.ImportPath, r.from) || matches(p.ImportPath, r.except) {
				continue
			}
			for _, chain := range imports(pkgs, p, r) {
				found = append(found, fmt.Sprintf("%s: %s", strings.Join(chain, " -> "), r.why))
			}
		}
	}
	slices.Sort(found)
	return found
}

// imports returns the import chains from p to packages that r forbids.
func imports(pkgs map[string]*pkg, p *pkg, r rule) [][]string {
	var found [][]string
	if !r.deep {
		direct := p.Imports
		if !r.code {
			direct = slices.Concat(p.Imports, p.TestImports, p.XTestImports)
		}
		for _, to := range direct {
			if to != p.ImportPath && matches(to, r.never) {
				found = append(found, []string{p.ImportPath, to})
			}
		}
		return found
	}
	seen := map[string]bool{p.ImportPath: true}
	queue := [][]string{{p.ImportPath}}
	for len(queue) > 0 {
		chain := queue[0]
		queue = queue[1:]
		at := pkgs[chain[len(chain)-1]]
		if at == nil || matches(at.ImportPath, r.opaque) {
			continue
		}
		for _, to := range at.Imports {
			if seen[to] {
				continue
			}
			seen[to] = true
			next := append(slices.Clone(chain), to)
			if matches(to, r.never) {
				found = append(found, next)
				continue
			}
			queue = append(queue, next)
		}
	}
	return found
}
