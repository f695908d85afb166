# make check        format, vet, quick tests and one small run; needs only Go
# make test         all tests that this machine can run; root on Debian, and CI, first install what is missing
# make long         variants of those tests, and tests that take minutes; each of its parts is a target
# make build        the program, as build/shoal
# make wasm         the peer for browsers; later builds of the program embed it
# make gen          regenerates the generated files
# make dist         archives for Linux, macOS and Windows, in build/dist
# make gpu-bundle   an archive that runs scripts/gpu-check.sh on a machine without Go or a network
# make measure WHAT=name   runs one measurement and updates its tables; docs/bench/README.md lists the names
#
# CONTRIBUTING.md says which command to run when.

SHELL := /bin/bash
.DEFAULT_GOAL := build
.NOTPARALLEL:
export GOFLAGS += -mod=readonly

# Each script writes its folder's generated files, or compares them with --check.
GENERATORS := $(wildcard kernel/*/generate.sh)

# $(call tool,name) builds a program of the scripts module and runs it here. Arguments may follow.
tool = go -C scripts build -o ../build/tools/ ./$(1) && build/tools/$(1)

# The steps and tests that this run of make leaves out; see scripts/needs.sh.
export SHOAL_LEFT_OUT := $(CURDIR)/build/left-out-$(shell mkdir -p build; echo $$(date +%s)-$$$$)

# $(call step,name,command,needs) runs a command and prints how long it took. If the machine lacks one of the needs, the
# step is left out. A step that was asked for by name also says what it left out.
define step
@echo "== $(1)"; start=$$SECONDS; if scripts/needs.sh for "$(1)" $(3); then \
	( $(2) ) || { echo "== $(1): FAILED" >&2; exit 1; }; echo "== $(1): ok, $$((SECONDS - start)) s"; \
	else echo "== $(1): left out"; fi$(if $(filter $@,$(MAKECMDGOALS)),; scripts/needs.sh report)
endef

# $(call tests,pattern,files) is a value for -run: the tests in those files that have a line like the pattern.
tests = "$$(scripts/tests.sh '$(1)' $(2))"

# --- Building

.PHONY: build wasm gen dist gpu-bundle

build:
	go build -o build/shoal ./cmd/shoal

# Compression takes a minute or two. It is skipped if the peer hasn't changed.
wasm:
	$(call step,the browser's peer,$(call tool,buildwasm) $(WASM_FLAGS))

gen:
	for g in $(GENERATORS); do "$$g" || exit 1; done

# The same commit and Go version always give the same bytes.
dist: wasm
	$(call tool,dist)

# Built without cgo, so that it also runs on older systems. The overlay hides what make wasm has built, which the check
# doesn't need.
gpu-bundle: export CGO_ENABLED ?= 0
gpu-bundle:
	echo "{\"Replace\": {$$(printf '"%s": ""\n' wasm/web/dist/{build.mjs,shoal-*} | paste -sd, -)}}" >build/no-wasm.json
	go build -overlay build/no-wasm.json -ldflags='-s -w' -o build/gpu/ ./cmd/shoal
	go -C scripts build -ldflags='-s -w' -o ../build/gpu/ ./gpucheck
	go -C scripts test -c -ldflags='-s -w' -o ../build/gpu/gpucheck.test ./gpucheck
	tar -czf build/gpu-bundle.tar.gz --transform 's,^,gpu-check/,' build/gpu scripts/gpu-check.sh \
		scripts/gpucheck/torch_gpu.py scripts/internal/torch/*.py examples/small.yaml LICENSE
	@size=$$(wc -c <build/gpu-bundle.tar.gz); echo "build/gpu-bundle.tar.gz: $$((size >> 20)) MiB"; \
		[ $$size -le 40000000 ] || ! echo "the bundle is over its limit of 40 MB: see what has grown in build/gpu" >&2

# --- Measuring

.PHONY: reference reference-large measure bench-python bench-npm

# PAGE chooses another page for the tables, and ARGS passes further flags.
NEEDS_compute    := bench-python
NEEDS_models     := reference-large build
NEEDS_links      := reference
NEEDS_islands    := reference
NEEDS_ways       := reference
NEEDS_wire       := bench-python
NEEDS_mesh       := bench-python build
NEEDS_browser    := bench-npm
NEEDS_strategies := build
NEEDS_growth     := build
NEEDS_faults     := build
NEEDS_limits     := install-needs wasm build
measure: WASM_FLAGS := -quick
LIMITED := speed[.](Mark|Only)[(]t[)]|timed[(]t[)]
measure: $(NEEDS_$(WHAT))
ifeq ($(WHAT),numerics)
	go test -count=1 -run '^TestNumerics$$' -v . -numerics
else ifeq ($(WHAT),limits)
	status=0; export SHOAL_MEASURE=1; \
	go test -count=1 -timeout 1h -v -run $(call tests,$(LIMITED),*_test.go) . -lies 50 $(ARGS) || status=1; \
	go test -count=1 -timeout 3h -v -run $(call tests,$(LIMITED),cmd/shoal/*_test.go) ./cmd/shoal -long $(ARGS) || \
		status=1; \
	scripts/pagetest/run.sh --test-name-pattern='main thread' page.test.mjs || status=1; \
	scripts/needs.sh report; exit $$status
else ifeq ($(WHAT),islands)
	SHOAL_REFERENCE=1 go test -count=1 -run '^TestIslandsOnLinks' -timeout 3h -v ./cmd/shoal -links $(ARGS)
else ifeq ($(WHAT),ways)
	SHOAL_REFERENCE=1 go test -count=1 -run '^TestWaysOnLinks' -timeout 3h -v ./cmd/shoal -links $(ARGS)
else ifeq ($(WHAT),links)
	SHOAL_REFERENCE=1 go test -count=1 -run '^Test(SlowLink|PackingPays|LoRAOnSlowLink)$$' -timeout 3h -v ./cmd/shoal \
		-links $(ARGS)
else
	$(call tool,measure) $(WHAT) $(if $(PAGE),-page $(PAGE)) $(ARGS)
endif

bench-python: install-needs
	scripts/venv.sh build/venv-bench scripts/measure/requirements.txt

# PyTorch, transformers and five real models: about 8 GB.
reference: install-needs
	$(call step,real models and their Python,scripts/venv.sh build/venv-reference scripts/reference/requirements.txt && \
		build/venv-reference/bin/python scripts/reference/download.py build/models,python)

# SmolLM2-1.7B-Instruct: 3.4 GB more.
reference-large: reference
	build/venv-reference/bin/python scripts/reference/download.py build/models large

bench-npm: install-needs
	cd scripts/measure/browser && npm ci --ignore-scripts --no-audit --no-fund --silent

# --- Testing

CHECK := check-format check-vet check-imports check-quick check-testnet
WAITING   := check-processes check-tabs check-page
COMPUTING := check-generated check-static check-platforms check-browser check-noasm check-arm64 check-interop \
	check-python check-javascript
TEST  := check-unit check-race $(WAITING) $(COMPUTING)
PROCESSES := long-evenings long-seeds long-deaths long-recovery long-homes long-routers long-https long-tabs long-runs
REAL_RUNS := $(addprefix long-reference-,hash runs lora qlora demo)
RACES := long-race long-race-library long-race-rounds
LIES  := long-lies long-lies-crowd
LONG  := long-platforms check-cuda long-kernels long-schedules long-rules long-library $(RACES) $(LIES) \
	$(PROCESSES) long-page long-gguf long-reference $(REAL_RUNS)
.PHONY: check test long install-needs install-browsers warm-up side-by-side waiting computing
.PHONY: $(CHECK) $(TEST) $(LONG)

check: $(CHECK)
	@scripts/needs.sh report
# The full tests include the quick ones.
test: warm-up $(filter-out check-quick,$(CHECK)) check-unit check-race side-by-side
long: install-needs $(LONG)
test long:
	@scripts/needs.sh for "tests of networks, containers and the GPU driver" Linux || true
	@if [ -s "$$SHOAL_LEFT_OUT" ]; then echo "== all ok that ran"; scripts/needs.sh strict-report; \
		else echo "== all ok, and nothing was left out"; fi

test long $(TEST) $(LONG): WASM_FLAGS := -quick
# These steps mostly compile, which is quicker with fewer garbage collections.
wasm build check-vet check-quick check-generated check-static check-platforms check-race: export GOGC := 400
# With the flag that the browser's peer is built with, its dependencies are compiled only once.
FOR_BROWSERS := GOOS=js GOARCH=wasm GOFLAGS='$(GOFLAGS) -trimpath'

# Only the compiler and the linker get GOGC here, because some tests measure memory.
GOTEST := go test -toolexec 'env GOGC=400' -vet=off -shuffle=on -timeout 30m
# $(call packages,patterns) lists the packages of this module that match none of the patterns.
packages = $$(go list ./... | grep -v $(1:%=-e '/%$$'))

install-needs:
	@scripts/needs.sh install

# Downloads leave the processors idle, so Go compiles meanwhile. Apart from the installation, whatever fails here fails
# again in its own step, which says why.
warm-up:
	@echo "== downloading and compiling"; trap wait EXIT; \
		{ export GOGC=400; go build ./... && go -C scripts tool -n staticcheck; } >/dev/null 2>&1 & \
		scripts/needs.sh install || exit 1; \
		{ scripts/venv.sh build/venv scripts/requirements.txt; scripts/pagetest/install.sh; } >/dev/null 2>&1 || true

# The tests with processes often wait. The other steps use that time, and print their output afterwards.
side-by-side: wasm build
	@lane() { nice -n $$1 $(MAKE) --no-print-directory -o wasm -o build SHOAL_LEFT_OUT="$$SHOAL_LEFT_OUT" $$2; }; \
		lane 10 computing >build/computing.log 2>&1 & lane 0 waiting; status=$$?; \
		wait $$! || status=1; cat build/computing.log; exit $$status
waiting: $(WAITING)
computing: $(COMPUTING)

check-format:
	$(call step,gofmt,bad=$$("$$(go env GOROOT)/bin/gofmt" -l .) && \
		{ [ -z "$$bad" ] || ! echo "not formatted: $$bad"; })

check-vet:
	$(call step,vet,$(call tool,vet) ./... && cd scripts && ../build/tools/vet ./...)

# These tests read the whole tree, which Go's test cache doesn't track.
check-imports:
	$(call step,import rules and references,$(GOTEST) -count=1 -short ./internal/testing/deptest \
		./internal/testing/repotest)

check-quick:
	$(call step,quick tests,go test -vet=off -short $(call packages,deptest repotest))

# $(call hash,n) trains a small model on n processes and prints the state hash.
hash = build/shoal testnet --run examples/small.yaml --peers $(1) --timeout 3m --json --out none \
	--report build/report-$(1) >build/run-$(1).json && grep -o '"state_hash": "[0-9a-f]\{64\}"' build/run-$(1).json
check-testnet:
	$(call step,one hash on 1 and 3 peers,go build -o build/shoal ./cmd/shoal && \
		one=$$($(call hash,1)) && three=$$($(call hash,3)) && echo "$$one" && echo "$$three" && [ "$$one" = "$$three" ])

# Without clang, the generators only compare the hashes of their sources and results.
check-generated:
	@scripts/needs.sh for "compiling the kernels for browsers and GPUs again" clang || true
	$(call step,generated files,for g in $(GENERATORS); do "$$g" --check || exit 1; done)

check-static:
	$(call step,staticcheck,static=$$(go -C scripts tool -n staticcheck) && "$$static" ./... && cd scripts && \
		"$$static" ./...)
	$(call step,vet and staticcheck for browsers,static=$$(go -C scripts tool -n staticcheck) && \
		go -C scripts build -o ../build/tools/ ./vet && export $(FOR_BROWSERS) && \
		build/tools/vet $(BROWSER_CODE) ./peer && "$$static" $(BROWSER_CODE))
BROWSER_CODE := . ./internal/session ./internal/task ./wasm ./kernel/wasm

# This only checks types, since compiling for another platform takes minutes with a cold cache. make dist compiles.
check-platforms:
	$(call step,types on Windows and macOS,cd scripts && $(GOTEST) -run 'TestOtherPlatforms/(windows|darwin)' ./deptest)

check-browser:
	$(call step,tests in Node,PATH="$$PATH:$$(go env GOROOT)/lib/wasm" $(FOR_BROWSERS) $(GOTEST) ./wasm,node)

check-noasm:
	$(call step,kernels without assembly,$(GOTEST) -tags noasm -short ./kernel/cpu/...)

# kernel/ref must match the pinned fingerprint, and NEON must match kernel/ref. An emulator's speed (TestPeak) means
# nothing.
ARM64 := GOARCH=arm64 CGO_ENABLED=0 $(GOTEST) -exec qemu-aarch64
check-arm64:
	$(call step,arm64 in an emulator,$(ARM64) -run Pinned ./kernel/ref && \
		$(ARM64) -short -skip 'Peak|Suite/^-[34]$$' ./kernel/cpu/gemm ./kernel/cpu,qemu)

# The test skips without Python's packages, so make sure that it ran.
check-interop:
	$(call step,interop with safetensors and numpy,scripts/venv.sh build/venv scripts/requirements.txt && \
		$(GOTEST) -run TestInterop -v ./internal/safetensors | tee build/interop.log && \
		grep -q -e '--- PASS: TestInterop' build/interop.log,python)

check-python:
	$(call step,ruff and mypy,scripts/venv.sh build/venv scripts/requirements.txt && \
		PATH="$$PWD/build/venv/bin:$$PATH" && cd scripts/reference && \
		ruff check --quiet && ruff format --check --quiet && mypy .,python)

check-javascript:
	$(call step,eslint,scripts/pagetest/install.sh && scripts/pagetest/node_modules/.bin/eslint \
		--config scripts/pagetest/eslint.config.mjs $$(git ls-files '*.mjs' '*.js'),node npm git)

# Variants that are left to make long: the WebAssembly kernels in another host or with other threading, and the bytes of
# the strategies other than fsdp.
REPEATS := Hosts/node,_(one|queue)|(Suite|Products|RandomShapes)/kernels-.*(unshared|1_parts)
REPEATS := $(REPEATS)|(PlanOf|Received)Bytes/^(ddp|zero)
check-unit: wasm
	$(call step,tests,$(GOTEST) -p 4 -skip '$(REPEATS)' $(call packages,cmd/shoal))
	$(call step,tests of scripts,cd scripts && $(GOTEST) -short ./...)

# The race detector slows numeric loops thirtyfold, so kernel/ is built without it and has its own race tests. The
# worker pool stays instrumented, or all its work would look like races. For the same reason kernel/ must not use
# sync.Map: the linker might pick the uninstrumented copy for all packages.
RACE := $(GOTEST) -race -gcflags='shoal/kernel/...=-race=false -d=checkptr=0' \
	-gcflags='shoal/kernel/cpu/internal/workers='
# The packages in which goroutines meet.
CONCURRENT := . ./fsdp ./peer ./swarm ./testnet $(addprefix ./internal/,checkpoint dataserve durable mirror round \
	modeldir predict safetensors session source task testing/memnet wirebench) \
	$(addprefix ./cmd/shoal/internal/,localapi metrics tab team)
check-race:
	$(call step,quick tests with the race detector,$(RACE) -p 4 -short $(CONCURRENT) ./kernel/cpu/internal/workers,cc)

check-processes: wasm
	$(call step,tests with processes,$(GOTEST) -parallel 4 -skip '^TestTab' ./cmd/shoal)

check-tabs: wasm
	$(call step,tests with tabs,$(GOTEST) -run '^TestTab' ./cmd/shoal)

check-page: wasm build
	$(call step,the page,{ scripts/needs.sh for "the page in Firefox" firefox || export SHOAL_NO_FIREFOX=1; } && \
		scripts/pagetest/run.sh,node npm chromium)

long-platforms:
	$(call step,all of go vet,go vet ./... && go -C scripts vet ./... && GOARCH=arm64 go vet ./kernel/cpu/... && \
		$(FOR_BROWSERS) go vet $(BROWSER_CODE) ./peer)
	$(call step,models and runs without assembly,$(GOTEST) -tags noasm ./kernel/cpu/... ./kernel/cuda ./model/... && \
		$(GOTEST) -tags noasm -run OneRunOneHash ./fsdp)

# Compiles the kernels with NVIDIA's tools, which needs no GPU. Their wheels depend on others that aren't needed.
check-cuda: export PIP_NO_DEPS := 1
check-cuda:
	$(call step,kernels as GPUs get them,scripts/venv.sh build/venv-cuda scripts/checkcuda/requirements.txt && \
		$(call tool,checkcuda),python)

long-kernels:
	$(call step,all WebAssembly kernels,$(GOTEST) ./kernel/wasm/bits && $(GOTEST) ./kernel/wasm -long)
	$(call step,old and faulty GPUs,$(GOTEST) ./kernel/cuda -run 'OldGPUs|Proof|CuBLAS' -long,Linux)
	$(call step,kernels with the race detector, \
		$(GOTEST) -race ./kernel/cpu/... -run 'Split|Workers|Helpers|Suite/^-3$$|Suite/^-4$$/each',cc)

long-schedules:
	$(call step,more schedules of the log,$(GOTEST) ./swarm/member -run 'Schedules$$' -schedules 1000)
	$(call step,more schedules of rounds,$(GOTEST) ./internal/round -seeds 200)

long-rules:
	$(call step,each rule of rounds turned off,$(GOTEST) ./internal/round -run '^TestEachRuleMatters$$' -rules)

long-library:
	$(call step,the bytes of all strategies,$(GOTEST) -run '(PlanOf|Received)Bytes' .)
	$(call step,shoal check on 100 honest runs,$(GOTEST) . -run '^TestReplayOfHonestRuns$$' -honest 100)
	$(call step,all tests of scripts,cd scripts && $(GOTEST) ./...)

# The skipped tests take minutes under the race detector, and others cover the same goroutines.
RACED_long-race-library := .
RACED_long-race-rounds  := ./internal/round
RACED_long-race         := $(filter-out . ./internal/round,$(CONCURRENT))
$(RACES):
	$(call step,all tests with the race detector ($@), \
		$(RACE) -skip '^Test(ReceivedBytes|PlanOf.*|FormatsLearn|Browser)$$' $(RACED_$@),cc)

PEERS_long-lies       := 4
PEERS_long-lies-crowd := 8
$(LIES):
	$(call step,every lie with 50 seeds among $(PEERS_$@) peers,$(GOTEST) . -run 'TestLies//$(PEERS_$@)_peers' -lies 50)

# The tests with processes, by the files that they are in. long-runs takes the files that no other part names.
FILES_long-evenings := evening nextday_linux stopping
FILES_long-seeds    := evenings
FILES_long-deaths   := deaths faults starts starved survive
FILES_long-recovery := checkpoint from_linux lost modelfolder partition_linux run_linux
FILES_long-homes    := crowd_linux find_linux homes_linux netns_linux portmap_linux slowlan_linux
FILES_long-routers  := forgetful_linux lend lend_linux
FILES_long-https    := https_linux
FILES_long-tabs     := browser islands islands_linux
FILES_long-runs     := $(filter-out export $(foreach part,$(PROCESSES),$(FILES_$(part))), \
	$(patsubst cmd/shoal/%_test.go,%,$(wildcard cmd/shoal/*_test.go)))
FLAGS_long-seeds    := -parallel 12 # they mostly wait
$(PROCESSES): wasm
	$(call step,all tests with processes: $(@:long-%=%),run=$(call tests,.,$(FILES_$@:%=cmd/shoal/%_test.go)) && \
		$(GOTEST) -v -parallel 4 $(FLAGS_$@) -run "$$run" ./cmd/shoal -long)

long-https: install-browsers
install-browsers:
	@scripts/needs.sh install WebKitWebDriver Xvfb certutil
	@! command -v npm >/dev/null || scripts/pagetest/install.sh

long-page: wasm build
	$(call step,a tab's memory and a long pause,SHOAL_LONG=1 scripts/pagetest/run.sh long.test.mjs,node npm chromium)
	$(call step,the true cost and all looks,SHOAL_LONG=1 scripts/pagetest/run.sh cost.test.mjs \
		story.test.mjs,node npm chromium)
	$(call step,a reload,SHOAL_LONG=1 scripts/pagetest/run.sh --test-name-pattern=reload real.test.mjs,node npm chromium)

long-gguf:
	$(call step,exported models in llama.cpp,$(GOTEST) -v -run '^Test(Tokens)?InLlamaCpp$$' ./internal/modeldir -llama)
	$(call step,exported models in ollama,run=$(call tests,.,cmd/shoal/export_test.go) && \
		$(GOTEST) -v -run "$$run" ./cmd/shoal -long)

# One package at a time, because each real model takes gigabytes of memory.
REFERENCE := SHOAL_REFERENCE=1 $(GOTEST) -count=1 -p 1 -v
long-reference: reference
	$(call step,real models beside Python,$(REFERENCE) -run '^TestReference' $$(git grep -l '^func TestReference' \
		'*_test.go' ':!cmd/shoal/*' | xargs -n 1 dirname | sort -u | sed 's|^|./|'),python git)

# The command's tests on real models. long-reference-runs takes those that no other part does.
PICK_long-reference-hash  := -run '^TestReferenceOneHash'
PICK_long-reference-lora  := -run '^TestReferenceLoRA' -skip '^TestReferenceLoRADemo|OneHash/--qlora'
PICK_long-reference-qlora := -run '^TestReferenceLoRAOneHash/--qlora'
PICK_long-reference-demo  := -run '^TestReferenceLoRADemo'
PICK_long-reference-runs  := -run '^TestReference' -skip '^TestReference(OneHash|LoRA)'
$(REAL_RUNS): reference wasm
	$(call step,runs on real models: $(@:long-reference-%=%),$(REFERENCE) $(PICK_$@) ./cmd/shoal,python)
